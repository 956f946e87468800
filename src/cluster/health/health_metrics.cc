#include "cluster/health/health_metrics.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "base/health_codes.h"
#include "cluster/health.h"

namespace cairn::cluster {
namespace {

constexpr Duration kHealthInterval = seconds(10);
// A removed pool stays in the map, and listing the buckets wakes the system group.
constexpr Duration kBucketListingInterval = seconds(600);
// Each evaluation calls all nodes, so only a few nodes make one.
constexpr size_t kHealthReporters = 3;
// The evaluation of a larger map would delay the reactor's requests.
constexpr size_t kMaxGroupsOnReactor = 64;

}  // namespace

HealthMetrics::HealthMetrics(Context context)
    : context_(std::move(context)),
      unhealthy_(context_.registry.gauge("cluster_unhealthy", "1 while 'cairn health' fails; reported by three nodes")),
      data_lost_(context_.registry.gauge("cluster_data_lost", "1 while 'cairn health' reports lost data")),
      groups_(context_.registry),
      scope_(context_.reactor) {}

void HealthMetrics::start() {
  if (scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&HealthMetrics::run, this);
}

Task<void> HealthMetrics::run() {
  const auto interval = [this] { return std::max(kHealthInterval, ping_interval(context_.local.map().nodes.size())); };
  while (co_await context_.reactor.sleep(interval(), scope_.token())) {
    if (evaluating_) {
      // A thread that hangs must not freeze a healthy verdict.
      unhealthy_.set(1);
    } else if (is_reporter()) {
      scope_.spawn(&HealthMetrics::evaluate, this);
    } else {
      unhealthy_.set(0);
      data_lost_.set(0);
      if (lacks_controller()) groups_.set({});
    }
  }
}

Task<void> HealthMetrics::evaluate() {
  evaluating_ = true;
  const Survey survey = co_await context_.controller.survey();
  Health health;
  std::vector<GroupCondition> groups;
  const auto compute = [&] {
    health = health_of(survey);
    groups = assess(survey);
  };
  if (survey.map.groups.size() <= kMaxGroupsOnReactor) {
    compute();
  } else {
    co_await offload(context_.control_thread, context_.reactor, compute);
  }
  if (lacks_controller()) groups_.set(groups);
  if (health.healthy && std::ranges::any_of(survey.map.pools, &control::PoolEntry::removed)) {
    co_await check_removed_pools();
    health.healthy = !uses_removed_pool_;
  }
  unhealthy_.set(health.healthy ? 0 : 1);
  data_lost_.set(std::ranges::any_of(health.problems, health_code::means_lost_data, &Problem::code) ? 1 : 0);
  evaluating_ = false;
}

Task<void> HealthMetrics::check_removed_pools() {
  const uint64_t epoch = context_.local.map().epoch;
  if (!uses_removed_pool_ && epoch == listed_epoch_ && context_.reactor.now() < next_listing_) co_return;
  listed_epoch_ = epoch;
  next_listing_ = context_.reactor.now() + kBucketListingInterval;
  const Result<BucketIndexes> listed = co_await context_.read_bucket_indexes();
  // A listing that fails must not end an alert.
  if (!listed) co_return;
  Health health;
  health.healthy = true;
  explain_removed_pools(context_.local.map(), *listed, health);
  uses_removed_pool_ = !health.healthy;
}

// The reporters are the first nodes of the map that respond, so each side of a partition has some.
bool HealthMetrics::is_reporter() const {
  size_t earlier = 0;
  for (const control::NodeEntry& node : context_.local.map().nodes) {
    if (node.id == context_.node) return earlier < kHealthReporters;
    if (context_.peers.answers(node.id)) ++earlier;
  }
  return false;
}

bool HealthMetrics::lacks_controller() const {
  const control::ClusterMap& map = context_.local.map();
  return map.is_cluster() ? !context_.controller.etcd_problem().empty() : map.redundant_groups() == 0;
}

}  // namespace cairn::cluster
