#include "cluster/etcd/control_plane.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "base/log.h"

namespace cairn::cluster {
namespace {

constexpr const char* kMapKey = "/cairn/map";
constexpr std::string_view kNodesPrefix = "/cairn/nodes/";
constexpr Duration kLeaseTime = seconds(6);
constexpr Duration kFoundTime = seconds(30);
constexpr int kChangeAttempts = 20;

Error no_map() { return {Errc::unavailable, "etcd holds no cluster map"}; }

}  // namespace

std::vector<std::string> etcd_endpoints(const control::ClusterMap& map, const Id128& self) {
  std::vector<std::string> endpoints;
  for (const control::NodeEntry& node : map.nodes) {
    if (node.runs_etcd) endpoints.insert(node.id == self ? endpoints.begin() : endpoints.end(), node.etcd_client);
  }
  return endpoints;
}

Result<std::unique_ptr<ControlPlane>> ControlPlane::create(const Options& options) {
  TRY(const Certificate own, issue_certificate(options.authority, options.host));
  return std::make_unique<ControlPlane>(options, own);
}

ControlPlane::ControlPlane(const Options& options, const Certificate& own)
    : cluster_(options.cluster),
      node_(options.node),
      client_(options.authority.certificate, own),
      supervisor_(client_, {.node = options.node,
                            .directory = options.directory,
                            .program = options.program,
                            .authority_certificate = options.authority.certificate,
                            .own = own}) {}

void ControlPlane::follow(const control::ClusterMap& map) {
  // Revisions and leases of another etcd mean nothing.
  if (std::exchange(generation_, map.etcd_generation) != map.etcd_generation) polled_revision_ = lease_ = 0;
  known_epoch_ = map.epoch;
  client_.set_endpoints(etcd_endpoints(map, node_));
  const Result<void> stepped = supervisor_.step(map);
  // What etcd refuses or fails to answer is tried again, and shows in `cairn health`.
  if (stepped || stepped.code() == Errc::unavailable || stepped.code() == Errc::condition_failed) return;
  if (std::exchange(last_problem_, stepped.error().message()) != stepped.error().message()) {
    LOG(error, "{}", last_problem_);
  }
}

Result<void> ControlPlane::found(const control::ClusterMap& map) {
  TRY(map.check());
  TRY(supervisor_.found(map));
  client_.set_endpoints(etcd_endpoints(map, node_));
  const SystemClock clock;
  for (const Time until = clock.now() + kFoundTime; supervisor_.running() && clock.now() < until;) {
    // The key is there only if an earlier attempt of this loop has put it.
    if (client_.put_if(kMapKey, map.encode(), 0)) return {};
    // cairn-allow(blocking): on the control thread, which is there to block
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  supervisor_.stop();
  return Error(Errc::unavailable, fmt::format("etcd did not start; see {}", supervisor_.log_path()));
}

Result<control::ClusterMap> ControlPlane::decode(const EtcdClient::Item& item) const {
  TRY(control::ClusterMap map, control::ClusterMap::decode(item.value));
  if (map.cluster != cluster_) return Error(Errc::unavailable, "etcd holds the map of another cluster");
  if (map.epoch < known_epoch_) {
    return Error(Errc::unavailable,
                 fmt::format("etcd holds epoch {} of the map, and this node has {}", map.epoch, known_epoch_));
  }
  return map;
}

Result<void> ControlPlane::announce() {
  if (lease_ != 0) {
    TRY(const bool alive, client_.renew_lease(lease_));
    if (alive) return {};
  }
  lease_ = 0;
  TRY(const uint64_t lease, client_.grant_lease(kLeaseTime));
  TRY(client_.put(std::string(kNodesPrefix) + node_.to_string(), lease));
  lease_ = lease;
  return {};
}

Result<ControlPlane::Round> ControlPlane::poll() {
  TRY(announce());
  Round round;
  TRY(auto nodes, client_.get(std::string(kNodesPrefix), true));
  std::ranges::sort(nodes, {}, &EtcdClient::Item::created);
  for (const EtcdClient::Item& item : nodes) {
    const auto id = Id128::parse(std::string_view(item.key).substr(std::min(item.key.size(), kNodesPrefix.size())));
    if (id) round.live_nodes.push_back(*id);
  }
  if (std::ranges::find(round.live_nodes, node_) == round.live_nodes.end()) lease_ = 0;
  TRY(const auto maps, client_.get(kMapKey, false, polled_revision_));
  if (maps.empty()) return polled_revision_ == 0 ? Result<Round>(no_map()) : std::move(round);
  TRY(round.map, decode(maps.front()));
  polled_revision_ = maps.front().modified;
  return round;
}

void ControlPlane::resign() {
  (void)client_.erase(std::string(kNodesPrefix) + node_.to_string());
  lease_ = 0;
}

Result<control::ClusterMap> ControlPlane::change(const MapChange& change) {
  std::optional<control::ClusterMap> attempted;
  for (int attempt = 0; attempt < kChangeAttempts; ++attempt) {
    auto items = client_.get(kMapKey, false);
    if (!items && attempted) break;
    if (!items) return std::move(items).error();
    if (items->empty()) return no_map();
    TRY(control::ClusterMap stored, decode(items->front()));
    if (stored == attempted) return stored;
    control::ClusterMap next = stored;
    ++next.epoch;
    TRY(change(next));
    ++stored.epoch;
    if (next == stored) {
      --stored.epoch;
      return stored;
    }
    TRY(next.check());
    if (client_.put_if(kMapKey, next.encode(), items->front().modified).value_or(false)) return next;
    attempted = std::move(next);
  }
  return Error(Errc::timed_out, "etcd did not confirm the change of the cluster map; it may or may not take effect");
}

}  // namespace cairn::cluster
