#include "cluster/etcd/control_plane.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/blocking_backoff.h"
#include "base/log.h"

namespace cairn::cluster {
namespace {

constexpr std::string_view kNodesPrefix = "/cairn/nodes/";
constexpr Duration kLeaseTime = seconds(6);
constexpr Duration kFoundTime = seconds(30);
constexpr int kChangeAttempts = 20;
// A node reads the list of all live nodes the less often, the more are before it in the line for the controller's role.
constexpr size_t kPlacesPerSkippedRound = 16;
constexpr size_t kMostSkippedRounds = 30;

// Callers retry, since another member may have the map.
Result<void> corrupt_as_unavailable(Result<void> read) {
  if (read.code() == Errc::corrupt) return Error(Errc::unavailable, read.error().message());
  return read;
}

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
      host_(options.host),
      authority_(options.authority),
      client_(options.authority.certificate, own),
      supervisor_(client_, {.node = options.node,
                            .directory = options.directory,
                            .program = options.program,
                            .authority_certificate = options.authority.certificate,
                            .own = own}) {}

Result<bool> ControlPlane::set_authority(const Certificate& authority) {
  if (authority == authority_) return false;
  TRY(const Certificate own, issue_certificate(authority, host_));
  authority_ = authority;
  client_.set_credentials(authority.certificate, own);
  return supervisor_.set_credentials(authority.certificate, own);
}

Result<void> ControlPlane::discard_member(const control::ClusterMap& map) {
  constexpr int kFewestWithOneToSpare = 3;
  if (std::ssize(etcd_endpoints(map, node_)) < kFewestWithOneToSpare) return {};
  locate(map);
  // The map also names members that are still learners.
  const auto members = client_.members();
  if (members && std::ranges::count(*members, false, &EtcdMember::learner) < kFewestWithOneToSpare) return {};
  supervisor_.switch_generation(map.etcd_generation);
  supervisor_.distrust_data();
  supervisor_.stop();
  TRY(client_.get("/", false));
  supervisor_.discard_data();
  return {};
}

void ControlPlane::locate(const control::ClusterMap& map) {
  // Revisions and leases of another etcd mean nothing.
  if (std::exchange(generation_, map.etcd_generation) != map.etcd_generation) lease_ = 0;
  stored_.offer(map);
  known_epoch_ = map.epoch;
  client_.set_endpoints(etcd_endpoints(map, node_));
}

void ControlPlane::follow(const control::ClusterMap& map) {
  locate(map);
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
  for (BlockingBackoff backoff({milliseconds(100)}, kFoundTime); supervisor_.running();) {
    // The key is there only if an earlier attempt of this loop has put it.
    if (stored_.create(map)) return {};
    if (!backoff.wait()) break;
  }
  supervisor_.stop();
  return Error(Errc::unavailable, fmt::format("etcd did not start; see {}", supervisor_.log_path()));
}

// Fails with unavailable only if no member responded.
Result<void> ControlPlane::read_map() {
  TRY(stored_.read());
  const control::ClusterMap& map = stored_.map();
  if (map.cluster != cluster_) return Error(Errc::corrupt, "etcd holds the map of another cluster");
  if (map.epoch < known_epoch_) {
    return Error(Errc::corrupt,
                 fmt::format("etcd holds epoch {} of the map, and this node has {}", map.epoch, known_epoch_));
  }
  return {};
}

// etcd has no checksums of its values, so a member with a corrupt database responds as if it were sound.
Result<void> ControlPlane::read_map_from_sound_member() {
  if (read_map()) return {};
  TRY(client_.get("/", false));
  const std::string suspect = client_.endpoint();
  Result<void> again = read_map();
  // A call that all members fail also ends at the suspect, but says nothing about its database.
  if (again || again.code() == Errc::unavailable || client_.endpoint() != suspect) return again;
  client_.use_next_endpoint();
  TRY(read_map());
  const control::NodeEntry* self = stored_.map().find_node(node_);
  if (client_.endpoint() != suspect && self != nullptr && self->etcd_client == suspect) {
    LOG(warn, "this node's etcd member has a corrupt database, and is replaced: {}", again.error().message());
    supervisor_.distrust_data();
  }
  return {};
}

Result<void> ControlPlane::announce() {
  if (lease_ != 0) {
    TRY(const bool alive, client_.renew_lease(lease_));
    if (alive) return {};
  }
  lease_ = rounds_to_skip_ = 0;
  TRY(const uint64_t lease, client_.grant_lease(kLeaseTime));
  TRY(client_.put(std::string(kNodesPrefix) + node_.to_string(), lease));
  lease_ = lease;
  return {};
}

Result<void> ControlPlane::read_live_nodes() {
  TRY(auto nodes, client_.get(std::string(kNodesPrefix), true));
  std::ranges::sort(nodes, {}, &EtcdClient::Item::created);
  live_nodes_.clear();
  for (const EtcdClient::Item& item : nodes) {
    const auto id = Id128::parse(std::string_view(item.key).substr(std::min(item.key.size(), kNodesPrefix.size())));
    if (id) live_nodes_.push_back(*id);
  }
  const auto place = static_cast<size_t>(std::ranges::find(live_nodes_, node_) - live_nodes_.begin());
  if (place == live_nodes_.size()) lease_ = 0;
  rounds_to_skip_ = std::min(place / kPlacesPerSkippedRound, kMostSkippedRounds);
  return {};
}

Result<ControlPlane::Round> ControlPlane::poll() {
  TRY(announce());
  if (rounds_to_skip_ > 0) {
    --rounds_to_skip_;
  } else {
    TRY(read_live_nodes());
  }
  TRY(corrupt_as_unavailable(read_map_from_sound_member()));
  // The format step of a migrated cluster. From then on, no older release can change the map.
  if (stored_.is_old()) {
    TRY(change([](control::ClusterMap&) { return Result<void>(); }));
    TRY(corrupt_as_unavailable(read_map()));
  }
  Round round{.map = {}, .live_nodes = live_nodes_};
  if (stored_.map().epoch > known_epoch_) round.map = stored_.map();
  return round;
}

void ControlPlane::resign() {
  (void)client_.erase(std::string(kNodesPrefix) + node_.to_string());
  lease_ = 0;
}

Result<control::ClusterMap> ControlPlane::change(const MapChange& change) {
  std::optional<control::ClusterMap> attempted;
  for (int attempt = 0; attempt < kChangeAttempts; ++attempt) {
    Result<void> read = read_map();
    if (!read && attempted) break;
    TRY(corrupt_as_unavailable(std::move(read)));
    const control::ClusterMap& stored = stored_.map();
    if (stored == attempted) return stored;
    control::ClusterMap next = stored;
    ++next.epoch;
    TRY(change(next));
    --next.epoch;
    if (next == stored && !stored_.is_old()) return next;
    ++next.epoch;
    TRY(next.check());
    if (stored_.replace(next).value_or(false)) return next;
    attempted = std::move(next);
  }
  return Error(Errc::timed_out, "etcd did not confirm the change of the cluster map; it may or may not take effect");
}

}  // namespace cairn::cluster
