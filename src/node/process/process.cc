#include "node/process/process.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "base/units.h"
#include "control/map_store.h"
#include "node/cluster/agent.h"
#include "node/cluster/cluster_setup.h"
#include "node/devices/changes/device_eraser.h"
#include "node/devices/changes/zero_device.h"
#include "node/devices/concurrently.h"
#include "node/devices/device_setup.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/devices/hardware/first_disks.h"
#include "node/directory/files.h"
#include "node/directory/last_run.h"
#include "node/groups/node_map.h"
#include "node/machine/host_checks.h"
#include "node/network/ports.h"
#include "node/network/srpc_transports.h"
#include "node/process/waiting.h"
#include "node/store/incarnation.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

constexpr size_t kHelperThreads = 2;

Task<Result<control::ClusterMap>> enter_cluster(Enrolment* enrolment, Reactor* reactor,
                                                std::optional<control::ClusterMap> stored, control::NodeEntry self,
                                                std::vector<control::DeviceEntry> devices, const srpc::KeyRing* keys) {
  co_return co_await offload(enrolment->thread(), *reactor,
                             [&] { return enrolment->enter(std::move(stored), std::move(self), devices, *keys); });
}

// A missing device counts as one of average size.
uint64_t capacity_of(const OwnDevices& devices, size_t missing) {
  uint64_t bytes = 0;
  for (const auto& device : devices) bytes += device->info.geometry.end();
  return devices.empty() ? 0 : bytes + bytes / devices.size() * missing;
}

}  // namespace

Process::Process(CommandLine line, StopSignals& signals)
    : line_(std::move(line)), signals_(signals), machine_(Machine::probe()), started_(clock_.now()) {}

Process::~Process() { ASSERT(parts_ == nullptr); }

template <typename T>
T Process::wait_for(std::future<T> future) {
  return wait_while_starting(signals_, std::move(future), [this] { progress_.report(clock_.now()); });
}

Result<void> Process::prepare() {
  raise_file_limit();
  TRY(web_, WebFront::Shared::create(line_.settings.values()));
  TRY(check_host_encryption(line_.settings.values(), line_.data_directory));
  TRY(recover_data_directory(line_, {progress_, hung_disks_}));
  TRY(enrolment_.load());
  if (enrolment_.has_token()) {
    TRY(ports_.take(line_.settings.values(), line_.data_directory));
    TRY(enrolment_.redeem(ports_.srpc.address()));
  }
  TRY(directory_, DataDirectory::open(line_.data_directory, rng_, wall_clock_, enrolment_.cluster()));
  TRY(enrolment_.renew_secrets(*directory_));
  if (!enrolment_.has_token()) {
    wait_for_last_run(*directory_, line_.settings.values(), &hung_disks_);
    const std::vector<HeldPort> known_ports = enrolment_.hold_known_ports();
    TRY(ports_.take(line_.settings.values(), line_.data_directory));
  }
  return set_up();
}

Result<void> Process::start() {
  // On another thread, so that a stop signal ends a step that blocks on a disk or on another node.
  TRY(wait_for(std::async(std::launch::async, &Process::prepare, this)));
  TRY(make_parts());
  context_.emplace(NodeContext{.settings = line_.settings.values(),
                               .machine = machine_,
                               .directory = *directory_,
                               .store = *store_,
                               .helpers = *helpers_,
                               .hung_disks = hung_disks_,
                               .wall_clock = wall_clock_,
                               .rng = rng_,
                               .parts = *parts_,
                               .endpoints = endpoints_,
                               .serving = serving_});
  add_services(services_.emplace(parts_->home()), *context_);
  parts_->start_threads();
  TRY(wait_for(parts_->first().worker().call(&ServiceList::start, &*services_)));
  return announce(access_key_->is_valid());
}

Result<void> Process::set_up() {
  const bool first_start = directory_->devices().empty();
  TRY(auto setup, SetupReactor::create(rng_));
  helpers_.emplace("cairn-helper", kHelperThreads);
  TRY(open_directory_store());
  const auto view = store_->view(kControlPrefix, *helpers_, setup->worker().reactor(), setup->registry(), "");
  control::EmbeddedMapStore maps(setup->worker().reactor(), *view);
  if (Result<void> ready = set_up_devices(*setup, maps, *view); !ready) {
    // The cluster has not been told of this node yet.
    if (enrolment_.has_token() && enrolment_.plane() == nullptr) enrolment_.abandon();
    return ready;
  }
  // Last, when all that a later start insists on is durable.
  for (const auto& device : devices_) {
    TRY(directory_->remember_device({device->info.device, device->disk.path()}));
  }
  // An add, a remove or a move that a crash cut off.
  for (const KnownDevice& known : std::vector<KnownDevice>(directory_->devices())) {
    const control::DeviceEntry* entry = map_.find_device(known.id);
    if (entry == nullptr || entry->node != directory_->identity().node_id) TRY(directory_->forget_device(known.id));
  }
  return set_up_device_stores(*setup, *view, first_start);
}

Result<void> Process::open_directory_store() {
  bool create = directory_->devices().empty();
  if (!create && !exists(directory_->store_path() + "/CURRENT")) {
    TRY(const auto found, find_on_devices());
    create = found.has_value();
  }
  const NodeSettings& settings = line_.settings.values();
  TRY(store_, kv::RocksStore::open({.path = directory_->store_path(),
                                    .create = create,
                                    .cache_bytes = resolve_store_cache(settings, machine_),
                                    .write_buffer_bytes = settings.store_write_buffer,
                                    .reserve_bytes = 4 * settings.store_write_buffer}));
  return {};
}

DeviceSetup Process::device_setup(SetupReactor& setup, uint64_t map_epoch) {
  return {.reactor = setup.worker().reactor(),
          .pool = setup.pool(),
          .rng = rng_,
          .settings = line_.settings.values(),
          .machine = machine_,
          .directory = *directory_,
          .directory_store = *store_,
          .hung_disks = hung_disks_,
          .map_epoch = map_epoch,
          .incarnation = incarnation_,
          .blank_only = enrolment_.has_token(),
          .progress = &progress_};
}

Result<void> Process::set_up_devices(SetupReactor& setup, control::MapStore& maps, kv::OrderedStore& control) {
  Worker& worker = setup.worker();
  TRY(auto loaded, wait_for(worker.call(&upgrade::load_map, &control)));
  std::optional<control::ClusterMap> stored;
  if (loaded) {
    TRY(check_own_map(loaded->map, directory_->identity()));
    TRY(stored, accept_map(*std::move(loaded)));
  }
  TRY(incarnation_, wait_for(worker.call(&load_incarnation, &control)));
  const bool is_first_start = directory_->devices().empty();
  if (is_first_start) {
    TRY(check_first_disks(line_.settings.values(), enrolment_.has_token()));
    const DeviceSetup devices = device_setup(setup, 0);
    TRY(devices_, wait_for(worker.call(&make_devices, std::cref(devices))));
  } else {
    TRY(find_own_devices(setup, control, stored));
    for (const auto& own : devices_) TRY(check_device_encryption(line_.settings.values(), own->disk.path()));
  }
  // Hard disks have one shard each. The remaining reactors serve gateways, and the disks that are added later.
  const bool has_hard_disk = std::ranges::any_of(devices_, [](const auto& own) { return own->disk.is_rotational(); });
  // A node must still start with the number of reactors that is set after devices have failed or been removed.
  const bool may_exceed_shards = has_hard_disk || (!is_first_start && line_.settings.values().reactors.has_value());
  TRY(resources_,
      resolve_resources(line_.settings.values(), machine_, may_exceed_shards ? engine::kMaxShards : shard_count(),
                        capacity_of(devices_, missing_devices_.size())));
  // As late as possible, so that the earlier release still starts after a start that has failed.
  if (migrates_from_) {
    TRY(stored, wait_for(worker.call(&upgrade::commit_migration, &control, *stored)));
    LOG(info, "the cluster format was upgraded from {} to {}", *migrates_from_, stored->format);
  }
  TRY(set_up_map(worker, maps, std::move(stored)));
  for (const auto& device : devices_) {
    const control::DeviceEntry* entry = map_.find_device(device->info.device);
    if (entry == nullptr) {
      return Error(
          Errc::condition_failed,
          fmt::format(
              "device {} is not in the cluster map; start this node with the devices that it had when the join began",
              device->disk.path()));
    }
    device->first_shard = entry->first_shard;
  }
  return {};
}

Result<void> Process::set_up_map(Worker& worker, control::MapStore& maps, std::optional<control::ClusterMap> stored) {
  const Identity& identity = directory_->identity();
  const control::NodeEntry self{.id = identity.node_id,
                                .name = identity.node_id.to_string().substr(0, 8),
                                .address = enrolment_.advertised(ports_.srpc.address()),
                                .poll_groups = static_cast<uint16_t>(resources_.reactors)};
  TRY(const bool clustered, enrolment_.is_clustered(stored));
  if (!clustered) {
    TRY(map_, wait_for(worker.call(&join_map, std::ref(maps), std::move(stored), identity.cluster_id, self,
                                   std::cref(devices_), line_.settings.values().cluster_groups,
                                   protection_of(line_.settings.values()))));
    return {};
  }
  const srpc::KeyRing keys(directory_->cluster_keys());
  const uint64_t stored_epoch = stored ? stored->epoch : 0;
  TRY(map_, wait_for(worker.call(&enter_cluster, &enrolment_, &worker.reactor(), std::move(stored), self,
                                 entries_of(devices_, self.id), &keys)));
  if (map_.epoch > stored_epoch) TRY(wait_for(worker.call(&control::MapStore::replace, &maps, map_)));
  // As every later start will be refused.
  if (map_.find_node(self.id) == nullptr) return check_own_map(map_, identity);
  return enrolment_.confirm();
}

uint32_t Process::shard_count() const {
  uint32_t shards = 0;
  for (const auto& device : devices_) shards += device->info.geometry.shard_count;
  for (const auto& device : missing_devices_) shards += device.shards;
  return shards;
}

Result<void> Process::make_parts() {
  warn_of_memory_high(resources_, machine_);
  const uint32_t count = resources_.reactors;
  TRY(mem::Arena arena, mem::Arena::create(resources_.arena_bytes));
  shared_.emplace(Part::Shared{.platform = platform_.emplace(line_.settings.values(), std::move(arena), count),
                               .resources = resources_,
                               .directory = *directory_,
                               .map = map_,
                               .store = *store_,
                               .helpers = *helpers_,
                               .wall_clock = wall_clock_,
                               .file_cache = file_cache_.emplace(resources_.file_cache_bytes),
                               .index_quota = index_quota_.emplace(resources_.index_limit_bytes),
                               .copying_reactors = copying_reactors_,
                               .remote_transfers = remote_transfers_,
                               .life = Id128::random(rng_)});
  TRY(parts_, Parts::create(*shared_));
  LOG(info, "{} reactors, {} of memory{}", count, format_size(resources_.arena_bytes),
      platform_->arena.huge() ? " in huge pages" : "");
  LOG(info, "cache limits: {} for chunk maps, {} for metadata stores", format_size(resources_.engine_map_bytes),
      format_size(resources_.store_cache_bytes));
  return {};
}

Result<void> Process::announce(bool access_key_valid) {
  for (const auto& [service, address] : endpoints_) LOG(info, "{} at {}", service, address);
  TRY(write_endpoints(endpoints_, *directory_, line_.settings.values().tls_certificate));
  if (!line_.ready_file.empty()) {
    TRY(write_ready_file(line_.ready_file, endpoints_, *directory_, access_key_valid,
                         line_.settings.values().tls_certificate));
  }
  store_->finish_start();
  serving_.store(true);
  progress_.notify("serving");
  LOG(info, "cairnd {} is up, cluster {}", build_version(), directory_->identity().cluster_id.to_string());
  return {};
}

void Process::stop() {
  serving_.store(false);
  progress_.notify("stopping");
  if (!line_.ready_file.empty()) remove_file(line_.ready_file);
  if (directory_) remove_file(endpoints_path(directory_->path()));
  if (parts_ == nullptr) return;
  // Waits without looking for signals: from here on they end the process by themselves.
  parts_->first().worker().call(&ServiceList::stop, &*services_).get();
  parts_->stop_threads();
  const bool is_removed = agent_->is_removed();
  const bool erases = agent_->may_erase_devices();
  services_.reset();
  parts_.reset();
  run_on_threads(devices_.size(), [this](size_t i) { devices_[i]->store.reset(); });
  if (erases) {
    progress_.notify("removed from the cluster; zeroing the devices");
    zero_devices(devices_);
  }
  if (is_removed) finish_erasures(directory_->absolute_path(), devices_);
}

}  // namespace cairn::node
