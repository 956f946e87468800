#include "node/cluster/agent.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <set>

#include "base/hex.h"
#include "base/log.h"
#include "cluster/recovery/write_off.h"
#include "control/pools.h"
#include "node/cluster/cluster_setup.h"
#include "node/cluster/reactor_report.h"
#include "node/devices/changes/device_remover.h"
#include "node/devices/changes/zero_device.h"
#include "node/directory/files.h"
#include "node/faults/fault_detector.h"
#include "node/groups/node_map.h"
#include "node/groups/storage_service.h"
#include "reactor/offload_start.h"
#include "upgrade/formats.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

std::optional<control::PoolId> find_pool_even_if_removed(const control::ClusterMap& map, const std::string& name) {
  const auto found = std::ranges::find(map.pools, name, &control::PoolEntry::name);
  if (found == map.pools.end()) return control::find_pool(map, name);
  return control::PoolId(static_cast<uint8_t>(found - map.pools.begin()));
}

Task<Result<cluster::BucketIndexes>> read_bucket_indexes(StorageNode* node) {
  // Health must respond while the system group does not.
  constexpr Duration kTimeout = milliseconds(500);
  const object::CallContext context{.deadline = node->loop().now() + kTimeout};
  CO_TRY(const auto buckets, co_await node->objects().list_buckets(context));
  cluster::BucketIndexes indexes;
  for (const object::BucketInfo& bucket : buckets) {
    const auto index = find_pool_even_if_removed(node->client().map(), bucket.index_pool);
    if (!index) continue;
    indexes[bucket.data_pool.value_or(*index)].insert(*index);
    if (bucket.earlier_pools.empty()) continue;
    const auto conversion = (co_await node->objects().conversion_of(bucket.name, context)).value_or(std::nullopt);
    if (conversion && conversion->finished && conversion->unreadable == 0) continue;
    const auto& pools = node->client().map().pools;
    for (const control::PoolId pool : bucket.earlier_pools) {
      if (pool.value >= pools.size() || !pools[pool.value].removed) indexes[pool].insert(*index);
    }
  }
  co_return indexes;
}

// The removal goes on to drain what is left, and fails by itself if replicas stay on the device.
Task<Result<void>> write_off_device(cluster::Member* member, Id128 device, bool lost) {
  const std::set<Id128> owners{device};
  // Also beforehand, so that a refused removal costs the other groups no replica.
  CO_TRY(cluster::check_quorums(co_await member->survey(), owners));
  CO_TRY(const cluster::Survey survey, co_await member->try_write_off(owners, lost));
  co_return cluster::check_quorums(survey, owners);
}

void stop_process() { ::kill(::getpid(), SIGTERM); }

}  // namespace

ClusterAgent::ClusterAgent(const NodeContext& node, Enrolment& enrolment, NodeMap& map, const StorageService& storage,
                           DeviceRemover& remover)
    : node_(node),
      enrolment_(enrolment),
      map_(map),
      storage_(storage),
      remover_(remover),
      clock_({reactor(), node.storage(), enrolment_.thread(), node.wall_clock, node.directory.path()}),
      member_({.reactor = reactor(),
               .control_thread = enrolment_.thread(),
               .founder = *this,
               .watch = {.loop = reactor(),
                         .registry = node.parts.first().registry(),
                         .pool = node.parts.first().pool(),
                         .wall = node.wall_clock,
                         .connectors = node.parts.first().transports(),
                         .keys = node.parts.first().keys(),
                         .local = *this,
                         .node = node.id(),
                         .rebuild_after = node.settings.cluster_rebuild_after,
                         .clock = &node.wall_clock},
               .witnessed = *this,
               .alarms = node.alarms(),
               .stop_node = &stop_process,
               .read_bucket_indexes = [this] { return read_bucket_indexes(&node_.storage()); }}) {
  member_.register_with(node.storage().server());
  // Any reactor may lead the system group, and then sweeps for removed nodes.
  for (const auto& part : node.parts.all()) {
    part->storage().janitor().set_sweep_gate([this, from = part.get()] {
      return node_.parts.first().worker().ask(from->reactor(), &cluster::Member::check_may_sweep, &member_);
    });
  }
  if (enrolment_.plane() == nullptr) return;
  for (const auto& part : node.parts.all()) part->storage().groups().peers()->set_gate({.closed = true});
}

Task<void> ClusterAgent::on_other_reactors(Reactors::Step step) {
  for (uint16_t index = 1; index < node_.parts.count(); ++index) (void)co_await node_.parts.on(index, step);
}

Task<Result<void>> ClusterAgent::start() {
  node_.storage().faults().start([this](Reactors::Step step) { return on_other_reactors(std::move(step)); });
  map_.connect({.change = [this](cluster::MapChange change) { return member_.change(std::move(change)); },
                .survey = [this] { return member_.survey(); },
                .write_off = [this](Id128 device, bool lost) { return write_off_device(&member_, device, lost); }});
  co_await clock_.start();
  member_.start(enrolment_.plane(), enrolment_.own_address(), enrolment_.marks());
  co_return Result<void>();
}

Task<void> ClusterAgent::drain() {
  stopping_ = true;
  co_return;
}

Task<void> ClusterAgent::stop() {
  co_await member_.close();
  co_await clock_.close();
}

Task<Result<admin::DeviceRemoved>> ClusterAgent::remove_device(Id128 device, bool lost) {
  const std::vector<control::DeviceEntry> own = devices_of(map(), node_.id());
  uint32_t emptied = 0;
  if ((map().is_cluster() || map().redundant_groups() > 0) && own.size() > 1 &&
      std::ranges::count(own, device, &control::DeviceEntry::id) > 0) {
    if (lost) {
      CO_TRY(emptied, co_await member_.accept_loss(device));
    } else {
      CO_TRY(co_await member_.wait_until_dispensable(device));
    }
  }
  CO_TRY(admin::DeviceRemoved removed, co_await remover_.remove(device, lost));
  removed.lost_groups += emptied;
  co_return removed;
}

const control::ClusterMap& ClusterAgent::map() const { return map_.current(); }

std::string ClusterAgent::map_update_for(uint64_t epoch) {
  return node_.storage().groups().map_source().update_for(epoch);
}

Task<Result<void>> ClusterAgent::adopt(control::ClusterMap next) {
  const control::ClusterMap& now = map();
  if (removed_ || next.epoch <= now.epoch || next.etcd_generation < now.etcd_generation) co_return Result<void>();
  const bool is_member = next.find_node(node_.id()) != nullptr;
  // A recovery that has dropped this node may have begun from a map with fewer groups.
  if (next.cluster != now.cluster || !next.is_cluster() || (is_member && next.group_count() < now.group_count()) ||
      enrolment_.plane() == nullptr) {
    co_return Error(Errc::invalid_argument, "the cluster map belongs to another cluster");
  }
  if (is_member) co_return co_await map_.adopt(std::move(next));
  // The reactors never see this map, so what is on the devices stays. The next start finds it, and refuses.
  removed_ = true;
  LOG(warn, "this node was removed from the cluster and is stopping");
  const Result<void> stored = co_await map_.store_only(std::move(next));
  if (stored) may_erase_devices_ = co_await is_drained();
  if (!may_erase_devices_) {
    LOG(warn, "its devices are not erased, because a rebuild may need them. Each still holds secrets: {}",
        kUnerasedDeviceCure);
  }
  stop_process();
  co_return stored;
}

// A node that was given up for dead, or a device that has failed, may have the last good copy of something.
Task<bool> ClusterAgent::is_drained() {
  if (!map().find_node(node_.id())->removing) co_return false;
  for (const control::DeviceEntry& device : devices_of(map(), node_.id())) {
    if (map_.groups_on(device.id) > 0) co_return false;
  }
  const cluster::NodeReport last = co_await report();
  co_return last.dropped.empty() && std::ranges::all_of(last.shards, [](const cluster::ShardReport& shard) {
    return shard.problem.empty() && !shard.hangs;
  });
}

Task<Result<void>> ClusterAgent::change_alone(std::function<void(control::ClusterMap&)> change) {
  return map_.change_rules(std::move(change));
}

Task<cluster::NodeReport> ClusterAgent::report() {
  cluster::NodeReport report{
      .epoch = map().epoch, .version = std::string(build_version()), .format = upgrade::kLatestFormat};
  // Before the alarms are read, so that a report can't miss both a witness and the rollback that it reveals.
  report.unheard.assign(member_.unheard_witnesses().begin(), member_.unheard_witnesses().end());
  const Reactors::Step step = [&report](StorageNode& node) { return add_to_report(&node, &report); };
  StorageNode& first = node_.storage();
  (void)co_await step(first);
  co_await on_other_reactors(step);
  first.faults().add_to(report);
  if (stopping_) report.not_serving = "it is stopping";
  for (const HealthSource& source : health_sources_) source(report);
  report.etcd_failing = member_.etcd_member_failing();
  if (storage_.is_data_directory_nearly_full()) report.full_directory = node_.directory.absolute_path();
  add_failure_times(report);
  co_return report;
}

void ClusterAgent::add_failure_times(cluster::NodeReport& report) {
  const Time now = reactor().now();
  const auto before = std::exchange(failed_since_, {});
  const auto failed_for = [&](std::pair<Id128, uint64_t> what) {
    const auto known = before.find(what);
    return now - (failed_since_[what] = known == before.end() ? now : known->second);
  };
  for (cluster::ShardReport& shard : report.shards) {
    if (!shard.problem.empty()) shard.failed_for = failed_for({shard.place.device, shard.place.shard});
  }
  for (cluster::ReplicaReport& replica : report.replicas) {
    if (!replica.problem.empty())
      replica.failed_for = failed_for({Id128{}, uint64_t{replica.member} << 32 | replica.group});
  }
}

Task<void> ClusterAgent::visit_hosts(std::function<void(replica::GroupHost&)> visit) {
  visit(node_.storage().groups());
  for (const auto& part : node_.parts.all()) {
    if (part->index() > 0) co_await part->worker().ask_plain(reactor(), [&] { visit(part->storage().groups()); });
  }
}

Task<Result<void>> ClusterAgent::store_marks(std::string bytes) {
  // The marks must be stored even at the task limit.
  OffloadPool& thread = start_offload_pool(marks_thread_, "cairn-marks", 1) ? *marks_thread_ : node_.helpers;
  const std::string path = enrolment_.marks_path();
  co_return co_await offload(thread, reactor(), [&] { return write_file_durably(path, bytes, 0600); });
}

cluster::Secrets ClusterAgent::secrets() const {
  const DataDirectory& directory = node_.directory;
  cluster::Secrets secrets{.admin_token = directory.admin_token(),
                           .access_key = directory.credentials().access_key,
                           .secret_key = directory.credentials().secret_key,
                           .authority = enrolment_.authority(),
                           .key_generation = enrolment_.key_generation()};
  for (const srpc::SharedKey& key : directory.cluster_keys()) secrets.cluster_keys += to_hex(key.bytes()) + "\n";
  return secrets;
}

Task<Result<cluster::Founder::Prepared>> ClusterAgent::prepare() {
  co_await map_.rebalancer().rest();
  const Identity& identity = node_.directory.identity();
  const control::NodeEntry own = *map().find_node(identity.node_id);
  auto self = co_await offload(enrolment_.thread(), reactor(),
                               [&] { return enrolment_.prepare_founding(identity.cluster_id, own); });
  const bool trusts_network = node_.settings.srpc_tls == "off" || node_.settings.srpc_tls == "allowed";
  if (self)
    co_return Prepared{.plane = enrolment_.plane(), .own = enrolment_.own_address(), .trusts_network = trusts_network};
  co_await conclude();
  co_return std::move(self).error();
}

Task<void> ClusterAgent::conclude() {
  if (!map().is_cluster()) {
    co_await offload(enrolment_.thread(), reactor(), [&] { enrolment_.forget_founding(); });
    map_.rebalancer().go_on();
    co_return;
  }
  map_.rebalancer().retire();
  co_await node_.parts.visit(&Part::require_keys);
  // The next start makes up for it.
  const Result<void> saved = co_await offload(enrolment_.thread(), reactor(), [&] { return enrolment_.confirm(); });
  if (!saved) LOG(warn, "{}", saved.error().message());
}

}  // namespace cairn::node
