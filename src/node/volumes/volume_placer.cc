#include "node/volumes/volume_placer.h"

#include <utility>
#include <vector>

#include "base/log.h"
#include "control/windows.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr Duration kOutlookLifetime = seconds(1);
constexpr Duration kForecastPause = milliseconds(100);
constexpr Duration kWidthRetryInterval = seconds(5);

// One window that is refused does not hold back the others.
Result<void> widen_windows(control::ClusterMap& map, const std::vector<block::WindowWidth>& widths) {
  Result<void> best = Error(Errc::not_found);
  for (const auto& [pool, window, width] : widths) {
    Result<void> widened = control::widen_window(map, pool, window, width);
    if (!best) best = std::move(widened);
  }
  return best;
}

}  // namespace

VolumePlacer::VolumePlacer(const NodeContext& node, cluster::Operations& cluster)
    : node_(node),
      cluster_(cluster),
      surveying_(node.home(), 1),
      forecast_([this] { node_.home().post_from_any_thread([this] { write_refused_.set(); }); }),
      width_raised_(node.home()),
      write_refused_(node.home()),
      scope_(node.home()) {
  for (const auto& part : node.parts.all())
    part->storage().set_room_forecast([this](engine::GroupId group) { return forecast_.expects_room(group); });
}

void VolumePlacer::start(const block::VolumeManager& manager) {
  scope_.spawn(&VolumePlacer::request_widths, this, &manager);
  scope_.spawn(&VolumePlacer::forecast_room, this);
}

Task<void> VolumePlacer::refresh_outlook(Duration max_age) {
  const Time asked = node_.home().now();
  const uint64_t epoch = node_.map().epoch;
  (void)co_await surveying_.take();
  const Turn turn(surveying_);
  if (outlook_ != nullptr && outlook_->epoch() >= epoch && surveyed_ + max_age > asked) co_return;
  outlook_ = std::make_unique<SpaceOutlook>(co_await cluster_.survey());
  surveyed_ = node_.home().now();
}

Task<block::PoolSurvey> VolumePlacer::survey_pool(control::PoolId pool) {
  co_await refresh_outlook(kOutlookLifetime);
  co_return outlook_->of_pool(pool);
}

uint64_t VolumePlacer::widths_epoch(const block::VolumeManager& manager) const {
  if (manager.catalog().windows().empty()) return 0;
  // Groups never merge, so nobody must wait for a width that would need too many.
  if (widening_result_ != Errc::no_space && !manager.missing_widths().empty()) return UINT64_MAX;
  return node_.map().epoch;
}

// It also looks unasked: a new manager inherits widths, and a restored map may have lost some.
Task<void> VolumePlacer::request_widths(const block::VolumeManager* manager) {
  while (!scope_.token().cancelled()) {
    width_raised_.reset();
    if (const std::vector<block::WindowWidth> widths = manager->missing_widths(); !widths.empty()) {
      const auto prepare = [&widths](const cluster::Survey& survey) -> Result<cluster::MapChange> {
        // Waiting for etcd would hold up the operator's commands that restore it.
        if (!survey.etcd.problem.empty()) return Error(Errc::unavailable, "etcd is unavailable");
        return cluster::MapChange([&widths](control::ClusterMap& map) { return widen_windows(map, widths); });
      };
      const Result<void> done = co_await cluster_.reconfigure(prepare);
      if (std::exchange(widening_result_, done.code()) != done.code() && !done)
        LOG(warn, "volumes have fewer groups than their width; retrying: {}", done.error().message());
    } else {
      widening_result_ = Errc::ok;
    }
    Deadline later(node_.home(), node_.home().now() + kWidthRetryInterval, scope_.token());
    (void)co_await width_raised_.wait(later.token());
  }
}

Task<void> VolumePlacer::forecast_room() {
  Reactor& home = node_.home();
  const auto room_for = [this](engine::GroupId group) { return outlook_->room_for(group); };
  while (co_await home.sleep(kForecastPause, scope_.token())) {
    write_refused_.reset();
    if (forecast_.has_questions(home.now())) {
      co_await refresh_outlook(Duration());
      forecast_.update(room_for, home.now());
    }
    Deadline later(home, home.now() + kOutlookLifetime, scope_.token());
    (void)co_await write_refused_.wait(later.token());
  }
}

}  // namespace cairn::node
