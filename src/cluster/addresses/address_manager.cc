#include "cluster/addresses/address_manager.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/health_codes.h"
#include "base/log.h"
#include "cluster/map_changes.h"
#include "reactor/backoff.h"
#include "reactor/host_name.h"
#include "reactor/turn.h"

namespace cairn::cluster {
namespace {

constexpr Duration kAddressRound = seconds(1);
constexpr Duration kIdentifyTimeout = seconds(3);
constexpr Duration kReclaimInterval = seconds(600);
constexpr Duration kNodeStartTime = seconds(15);
constexpr const char* kAddressAlarm = health_code::kAddressChanged;

uint16_t srpc_port_of(const control::NodeEntry& node) {
  return Address::parse(node.address).value_or(Address()).port();
}

// Blocks.
std::set<std::string> known_addresses(const std::vector<control::NodeEntry>& nodes) {
  std::set<std::string> addresses;
  for (const control::NodeEntry& node : nodes) {
    addresses.insert(node.address);
    if (const auto named = resolve_host(node.host, srpc_port_of(node))) addresses.insert(named->to_string());
  }
  return addresses;
}

}  // namespace

AddressManager::AddressManager(Context context)
    : context_(std::move(context)),
      metrics_(context_.watch.registry),
      probe_({.loop = context_.reactor,
              .metrics = metrics_,
              .keys = context_.watch.keys,
              .connect =
                  [this](const std::string& address) {
                    return context_.watch.connectors.make({.id = {}, .name = {}, .address = address}, 0);
                  }}),
      scope_(context_.reactor) {}

void AddressManager::register_with(srpc::Server& server) {
  server.register_method<methods::Identify>(*this, &AddressManager::on_identify, {.max_data = 0});
}

Task<Result<srpc::Message<srpc::None>>> AddressManager::on_identify(srpc::CallContext& /*context*/,
                                                                    srpc::Message<srpc::None> /*request*/) {
  if (plane_ == nullptr || scope_.token().cancelled())
    co_return Error(Errc::unavailable, "the node is starting or stopping");
  srpc::Message<srpc::None> reply;
  reply.tail = NodeIdentity{.cluster = map().cluster, .epoch = map().epoch, .node = own_.node}.encode();
  co_return reply;
}

void AddressManager::start(ControlPlane& plane, OwnAddress own) {
  plane_ = &plane;
  own_ = std::move(own);
  if (own_.was_replaced) context_.witness.note_replaced();
  (void)note_displacement();
  scope_.spawn(&AddressManager::run, this);
}

bool AddressManager::note_displacement() {
  const bool was_displaced = std::exchange(displaced_, !has_same_addresses(mapped(), own_.node));
  context_.witness.set_displaced(displaced_);
  if (!displaced_) {
    had_place_ = true;
    context_.alarms.clear(kAddressAlarm);
  } else if (!was_displaced) {
    if (had_place_) context_.witness.note_replaced();
    Alarm alarm{.code = kAddressAlarm,
                .what = fmt::format("its address or ports have changed: it is at {}, and the cluster map has {}",
                                    own_.node.address, mapped().address),
                .danger = "its replicas take no part until the map has changed",
                .cure =
                    "start the other nodes; if they have moved too, give their new addresses: cairn cluster readdress "
                    "ADDRESS..."};
    LOG(warn, "this node: {}; {}", alarm.what, alarm.cure);
    context_.alarms.raise(kAddressAlarm, std::move(alarm));
  }
  return displaced_;
}

Task<void> AddressManager::run() {
  while (co_await context_.reactor.sleep(kAddressRound, scope_.token())) {
    if (!note_displacement()) {
      co_await publish_host_name();
    } else if (co_await must_give_way()) {
      LOG(error, "another process runs as this node, at {}; this one is a copy, and is stopping", mapped().address);
      co_return context_.stop_node();
    } else if (note_displacement()) {
      co_await claim_place();
    }
  }
}

Task<bool> AddressManager::must_give_way() {
  if (had_place_ && mapped().address == own_.moved_from) co_return true;
  if (had_place_ && reclaimed_at_ + kReclaimInterval < context_.reactor.now()) co_return false;
  std::set<std::string> addresses{mapped().address};
  co_return (co_await probe_.ask(std::move(addresses), &map(), kIdentifyTimeout, scope_.token()))
      .has_twin_of(own_.node);
}

Task<void> AddressManager::claim_place() {
  const Result<void> claimed =
      co_await context_.controller.change([self = own_.node, asked = mapped().address](control::ClusterMap& next) {
        // Nobody has been looked for at a third address. Without a change, this node gets the map that names it.
        const control::NodeEntry* entry = next.find_node(self.id);
        return entry != nullptr && entry->address == asked ? register_node(next, self, {}) : Result<void>();
      });
  if (claimed && had_place_) {
    LOG(warn, "a copy of this node had taken its place in the cluster map; this node has taken it back");
    reclaimed_at_ = context_.reactor.now();
  }
  if (claimed.code() == Errc::unavailable && !had_place_) (void)co_await readdress_by_names();
  (void)note_displacement();
}

Task<void> AddressManager::publish_host_name() {
  if (mapped().host == own_.host || !context_.controller.etcd_problem().empty()) co_return;
  (void)co_await context_.controller.change([this](control::ClusterMap& next) {
    for (control::NodeEntry& node : next.nodes) {
      if (node.id == own_.node.id) node.host = own_.host;
    }
    return Result<void>();
  });
}

Task<Result<AddressManager::Nodes>> AddressManager::find_nodes(std::vector<std::string> addresses) {
  const std::vector<control::NodeEntry> known = map().nodes;
  std::set<std::string> asked;
  CO_TRY(co_await offload(context_.control_thread, context_.reactor, [&]() -> Result<void> {
    asked = known_addresses(known);
    for (std::string& address : addresses) {
      const Result<Address> resolved = resolve_endpoint(address, srpc_port_of(own_.node));
      if (!resolved) return Error(Errc::invalid_argument, resolved.error().message());
      asked.insert(address = resolved->to_string());
    }
    return {};
  }));
  ProbeFindings findings = co_await probe_.ask(std::move(asked), &map(), kIdentifyTimeout, scope_.token());
  for (const std::string& address : addresses) {
    if (findings.nodes.contains(address)) continue;
    co_return Error(
        Errc::unavailable,
        fmt::format("no node of this cluster responds at {}; give the address and SRPC port of a node that runs",
                    address));
  }
  if (findings.newer_map) CO_TRY(co_await context_.watch.local.adopt(*std::move(findings.newer_map)));
  Nodes found{{own_.node.id, own_.node}};
  for (const auto& [address, identity] : findings.nodes) {
    const control::NodeEntry* entry = map().find_node(identity.node.id);
    if (entry == nullptr) continue;
    if (identity.epoch > map().epoch)
      co_return Error(Errc::busy, "another node has a newer cluster map; run this again in a moment");
    control::NodeEntry node = identity.node;
    node.name = entry->name;
    node.poll_groups = entry->poll_groups;
    const control::NodeEntry& first = found.try_emplace(node.id, node).first->second;
    if (first.address == node.address) continue;
    co_return Error(Errc::condition_failed, fmt::format("node {} runs at both {} and {}; stop the copy", node.name,
                                                        first.address, node.address));
  }
  co_return found;
}

Result<control::ClusterMap> AddressManager::map_for_new_etcd(const Nodes& found) const {
  // The others could have a working etcd, or start one as well.
  if (2 * found.size() <= map().nodes.size()) {
    return Error(
        Errc::condition_failed,
        fmt::format("only {} of {} nodes were found; start more than half of them, and give their new addresses",
                    found.size(), map().nodes.size()));
  }
  control::ClusterMap next = map();
  for (control::NodeEntry& node : next.nodes) {
    if (found.contains(node.id)) take_addresses(node, found.at(node.id));
  }
  for (const auto& [id, node] : found) TRY(check_address(next, node));
  return with_new_etcd(std::move(next), own_.node);
}

// Without an operator this needs every node, and the one with the lowest id of those that have moved does it.
Task<Result<void>> AddressManager::readdress_by_names() {
  CO_TRY(const Nodes found, co_await find_nodes({}));
  const uint64_t epoch = map().epoch;
  CO_TRY(co_await context_.founding.take(1, scope_.token()));
  const Turn turn(context_.founding);
  if (map().epoch != epoch || found.size() != map().nodes.size()) co_return Result<void>();
  std::set<Id128> moved;
  int etcd_margin = 0;
  for (const control::NodeEntry& node : map().nodes) {
    if (!has_same_addresses(node, found.at(node.id))) moved.insert(node.id);
    if (node.runs_etcd) etcd_margin += moved.contains(node.id) ? -1 : 1;
  }
  // With most of its members in place, etcd will be back by itself.
  if (etcd_margin > 0 || moved.empty() || *moved.begin() != own_.node.id) co_return Result<void>();
  CO_TRY(control::ClusterMap next, map_for_new_etcd(found));
  LOG(warn, "{} nodes have new addresses; recreating etcd with them", moved.size());
  co_return co_await context_.controller.found(*plane_, std::move(next));
}

Task<Result<std::vector<control::NodeEntry>>> AddressManager::readdress(std::vector<std::string> addresses) {
  CO_TRY(co_await context_.founding.take(1, scope_.token()));
  const Turn turn(context_.founding);
  Result<Nodes> found = co_await retry(
      context_.reactor, {kAddressRound}, context_.reactor.now() + kNodeStartTime, scope_.token(),
      [&] { return find_nodes(addresses); }, [](Errc code) { return code == Errc::unavailable; });
  if (!found) co_return std::move(found).error();
  std::vector<control::NodeEntry> moved;
  for (const auto& [id, node] : *found) {
    if (!has_same_addresses(node, *map().find_node(id))) moved.push_back(node);
  }
  if (moved.empty()) co_return moved;
  Result<void> done = co_await context_.controller.change([&moved](control::ClusterMap& next) -> Result<void> {
    for (const control::NodeEntry& node : moved) TRY(register_node(next, node, {}));
    return {};
  });
  if (done.code() == Errc::unavailable) {
    CO_TRY(control::ClusterMap next, map_for_new_etcd(*found));
    LOG(warn, "{} nodes have new addresses; recreating etcd with them", moved.size());
    // One generation more, so that this etcd wins if another node is in readdress_by_names() now.
    done = co_await context_.controller.found(*plane_, with_new_etcd(std::move(next), own_.node));
  }
  CO_TRY(done);
  (void)note_displacement();
  co_return moved;
}

}  // namespace cairn::cluster
