#include "node/storage_node.h"

#include <fmt/format.h>

#include <algorithm>

#include "engine/absent_shard.h"
#include "engine/recovery.h"
#include "node/devices/missing_device.h"
#include "node/faults/fault_detector.h"
#include "node/faults/file_losses.h"
#include "replica/key_version.h"
#include "srpc/inproc/local_connector.h"

namespace cairn::node {
namespace {

srpc::ServerOptions server_options(const StorageNode::Options& options) {
  srpc::ServerOptions server;
  server.poll_group = options.poll_group;
  const auto* self = options.map.find_node(options.node);
  ASSERT(self != nullptr);
  server.poll_groups = self->poll_groups;
  server.server_id = options.life;
  server.keys = options.keys;
  server.owner = options.owner;
  server.protocol = replica::kClusterProtocol;
  return server;
}

object::Identity identity_of(const StorageNode::Options& options) {
  return {.owner = options.node, .life = options.life};
}

object::LocalGroups groups_of(const replica::GroupHost& host) {
  return [&host] {
    std::vector<engine::GroupId> ids;
    for (const replica::Group* group : host.groups()) ids.push_back(group->id());
    ids.erase(std::ranges::unique(ids).begin(), ids.end());
    return ids;
  };
}

bool has_unheard_witness(replica::GroupHost& host) {
  if (host.peers() == nullptr) return false;
  if (host.peers()->gate().peer_awaits_witness) return true;
  return std::ranges::any_of(host.peers()->gate().unheard_devices, [&host](const Id128& id) {
    const control::DeviceEntry* device = host.map().find_device(id);
    return device != nullptr && !host.map().find_node(device->node)->removing;
  });
}

object::Janitor::Options janitor_options(const StorageNode::Options& options, const replica::GroupHost& host,
                                         const erasure::Rebuilder& rebuilder) {
  return {.sweeps = options.poll_group == 0,
          .identity = identity_of(options),
          .removed_nodes = options.map.removed_nodes,
          .local_groups = groups_of(host),
          .key_version =
              [&host](engine::GroupId id) {
                const replica::Group* group = host.own(id);
                // One that has failed to open has no keys.
                const bool works = group != nullptr && group->status().health;
                return works ? std::optional(replica::key_version_of(*group)) : std::nullopt;
              },
          .signs_of_loss =
              [&host, &rebuilder] {
                uint64_t corrupt_pages = 0;
                for (const auto& ref : host.shards()) corrupt_pages += ref.shard->scrub_status().damaged_pages;
                // A new map may have dropped the last intact copy of such a page.
                return (rebuilder.signs_of_loss() << 48) +
                       (corrupt_pages > 0 ? (corrupt_pages << 24) + host.map().epoch : 0);
              }};
}

Task<Result<void>> salvage_position(object::Janitor* janitor, engine::Shard* shard, engine::GroupId position,
                                    CancelToken cancel) {
  object::SalvageCounts counts;
  co_return co_await janitor->salvage(shard, &counts, cancel, position);
}

uint64_t shards_of_node(const control::ClusterMap& map, const Id128& node) {
  uint64_t shards = 0;
  for (const control::DeviceEntry& device : map.devices) shards += device.node == node ? device.shards : 0;
  return shards;
}

// Read-ahead is sized for the part of the cache that a shard has when all devices are open.
engine::ShardOptions shard_options(const StorageNode::Options& options, replica::GroupHost& host) {
  engine::ShardOptions shard = options.shard;
  shard.pace = &host.background();
  const uint64_t reactors = options.map.find_node(options.node)->poll_groups;
  shard.cache_bytes /= std::max<uint64_t>(1, shards_of_node(host.map(), options.node) / reactors);
  return shard;
}

// With fewer shards than reactors, those that have one also get the others' memory for chunk maps.
uint64_t map_bytes_of_reactor(const StorageNode::Options& options, const control::ClusterMap& map) {
  const control::NodeEntry* node = map.find_node(options.node);
  const uint64_t shards = shards_of_node(map, options.node);
  if (node == nullptr || shards == 0 || shards >= node->poll_groups) return options.shard.map_bytes;
  return options.shard.map_bytes * node->poll_groups / shards;
}

}  // namespace

std::unique_ptr<srpc::Connector> StorageNode::Routes::make(const control::NodeEntry& node, uint16_t poll_group) {
  if (node.id == node_.options_.node && poll_group == node_.options_.poll_group) {
    return std::make_unique<srpc::inproc::LocalConnector>(node_.server_);
  }
  return elsewhere_.make(node, poll_group);
}

std::unique_ptr<srpc::Connector> StorageNode::Routes::make_shared(const control::NodeEntry& node,
                                                                  replica::Traffic traffic,
                                                                  srpc::ChannelOptions& options) {
  return node.id == own_node() ? make(node, options.poll_group) : elsewhere_.make_shared(node, traffic, options);
}

StorageNode::StorageNode(const Context& context, Options options)
    : context_(context),
      options_(std::move(options)),
      routes_(*this, context.connectors),
      host_(replica::Peers::Context{.loop = context.loop,
                                    .registry = context.registry,
                                    .pool = context.pool,
                                    .connectors = routes_,
                                    .client_id = options_.life,
                                    .keys = options_.keys,
                                    .clock = context.clock,
                                    .bug = options_.bug,
                                    .change_log_bytes = options_.change_log_bytes,
                                    .copying_reactors = options_.copying_reactors}),
      service_(host_),
      raft_service_(host_),
      repair_(host_, unconfirmed_),
      server_(context.loop, context.registry, context.pool, server_options(options_)),
      client_({context.loop, context.registry, context.pool, routes_, options_.life, &host_}, options_.map,
              {.keys = options_.keys, .bug = options_.bug}),
      stripes_({context.loop, context.registry, context.pool, client_}, options_.fragment_bytes),
      fragments_({context.registry, alarms_, host_, service_, repair_, stripes_}),
      objects_({context.loop, client_, context.pool, context.registry, context.wall_clock, &stripes_},
               identity_of(options_)),
      janitor_({context.loop, client_, context.registry, context.wall_clock, &stripes_},
               janitor_options(options_, host_, fragments_.rebuilder())),
      file_service_({context.loop, context.registry, context.wall_clock, host_, service_, client_, context.file_cache}),
      files_({context.loop, context.pool, client_, &file_service_}) {
  host_.set_map(options_.map);
  server_.set_map_epoch(options_.map.epoch);
  service_.register_with(server_);
  raft_service_.register_with(server_);
  repair_.register_with(server_);
  audits_.register_with(server_);
  file_service_.register_with(server_);
  fragments_.register_with(server_);
  janitor_.losses().set_file_search(std::bind_front(&search_lost_files, &files_, &stripes_));
  budget_.set_map_bytes(map_bytes_of_reactor(options_, options_.map));
  options_.shard.budget = &budget_;
  options_.shard.repair = &fragments_;
  options_.shard.signer = &fragments_;
  if (options_.poll_group == 0) {
    faults_ =
        std::make_unique<FaultDetector>(*this, cluster::LinkWatch::Context{context.loop, context.registry, routes_,
                                                                           options_.keys, host_.map(), options_.node});
  }
}

void StorageNode::set_demoted(bool demoted) {
  host_.fitness().demoted = demoted;
  samples_since_visit_ = 0;
}

bool StorageNode::is_visit_overdue() const { return samples_since_visit_ > 4 && host_.map().nodes.size() > 1; }

Task<void> StorageNode::watch_devices() {
  while (co_await loop().sleep(milliseconds(500), watching_.token())) {
    if (samples_since_visit_) ++*samples_since_visit_;
    // Without a log line: the other reactor may hang in one, holding the log's lock.
    if (is_visit_overdue()) host_.fitness().demoted = true;
    repair_watch_.poll();
    device_watch_.sample(loop().now());
    auto& stalled = host_.fitness().stalled_devices;
    stalled.clear();
    for (const auto& [device, sample] : device_watch_.samples()) {
      if (sample.stalled_for >= replica::kDeviceStalledAfter) stalled[device] = sample.stalled_for;
    }
  }
}

Result<void> StorageNode::health_of(const OwnShard& own) const {
  TRY(device_watch_.health(own.device));
  return own.shard->health();
}

engine::SpaceUsage StorageNode::OwnShard::usage() const {
  engine::SpaceUsage usage = shard->usage();
  const uint64_t lent = loan == nullptr ? 0 : loan->lent_units() * engine::kUnitBytes;
  usage.total_bytes += lent;
  usage.free_bytes += lent;
  usage.reserve_bytes += lent;
  return usage;
}

StorageNode::~StorageNode() { ASSERT(shards_.empty()); }

Task<Result<void>> StorageNode::open(std::vector<Seat> seats, std::vector<Error>* broken) {
  std::vector<replica::GroupHost::ShardRef> refs;
  for (const Seat& seat : seats) {
    Registry& registry = seat.registry == nullptr ? context_.registry : *seat.registry;
    auto shard = co_await engine::recover_shard({context_.loop, registry, context_.pool, seat.device, seat.store},
                                                seat.extent, shard_options(options_, host_), seat.loan);
    if (!shard) {
      Error why = std::move(shard).error().with_context(fmt::format("shard {}", seat.extent.shard));
      if (broken == nullptr || !means_missing(why.code())) co_return why;
      broken->push_back(why);
      // Damaged, not fenced: that would be taken for the failure of the whole device.
      shard = std::make_unique<engine::AbsentShard>(context_.pool, Error(Errc::corrupt, why.message()));
    }
    co_await unconfirmed_.load(&seat.store);
    device_watch_.add(seat.extent.device, seat.device);
    refs.push_back({seat.extent.device, seat.extent.shard, shard->get(), &seat.store});
    shards_.push_back({seat.extent.device, seat.extent.shard, *std::move(shard), seat.loan});
  }
  co_await host_.open(std::move(refs));
  co_return Result<void>();
}

Task<void> StorageNode::stand_in(Id128 device, std::vector<EmptySeat> seats, bool keys_complete, Error why) {
  std::vector<replica::GroupHost::ShardRef> refs;
  for (const auto& [number, store] : seats) {
    auto absent = std::make_unique<engine::AbsentShard>(context_.pool, why);
    refs.push_back({device, number, absent.get(), store, keys_complete});
    shards_.push_back({device, number, std::move(absent)});
  }
  co_await host_.open(std::move(refs));
}

void StorageNode::start_background() {
  janitor_.start();
  fragments_.rebuilder().start();
  host_.erase_gate().set_fragment_salvage([this](engine::Shard* shard, engine::GroupId position, CancelToken cancel) {
    return salvage_position(&janitor_, shard, position, cancel);
  });
}

void StorageNode::start_bucket_worker(object::BucketWorker::Options options) {
  options.local_groups = [this, all = groups_of(host_)] {
    std::vector<engine::GroupId> current = all();
    // Chunks that are deleted in other groups would not return if the operator kept the diverged history.
    std::erase_if(current, [this](engine::GroupId group) { return !host_.map().find_group(group)->diverged.empty(); });
    return current;
  };
  options.may_lack_writes = [this] { return has_unheard_witness(host_); };
  objects_.start_worker(std::move(options));
}

void StorageNode::set_map(control::ClusterMap map) {
  host_.set_map(map);
  budget_.set_map_bytes(map_bytes_of_reactor(options_, host_.map()));
  server_.set_map_epoch(map.epoch);
  janitor_.set_removed_nodes(map.removed_nodes);
  client_.set_map(std::move(map));
  fragments_.rebuilder().wake();
  if (on_map_) on_map_(host_.map());
}

Task<void> StorageNode::leave(Id128 device) {
  co_await host_.leave(device);
  for (const auto& own : shards_) {
    if (own.device == device) co_await own.shard->close();
  }
  device_watch_.remove(device);
  std::erase_if(shards_, [device](const OwnShard& own) { return own.device == device; });
}

Task<void> StorageNode::close_clients() {
  stop_moves();
  host_.erase_gate().set_fragment_salvage({});
  co_await watching_.close();
  co_await repair_watch_.close();
  if (faults_) co_await faults_->close();
  co_await janitor_.close();
  co_await objects_.close();
  co_await file_service_.close();
  co_await fragments_.rebuilder().close();
  co_await fragments_.parity_scrub().close();
  co_await stripes_.close();
  co_await client_.close();
}

Task<void> StorageNode::close(Time deadline) {
  co_await server_.drain(deadline);
  co_await host_.close();
  Scope closing(context_.loop);
  for (const auto& own : shards_) closing.spawn(&engine::Shard::close, own.shard.get());
  co_await closing.join();
  shards_.clear();
}

}  // namespace cairn::node
