#include "node/groups/storage_service.h"

#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/units.h"

namespace cairn::node {
namespace {

constexpr Duration kLeaderTransferTime = seconds(2);
constexpr Duration kHealthInterval = milliseconds(500);

}  // namespace

StorageService::StorageService(const NodeContext& node, const DeviceSet& devices, const Address& srpc,
                               CallerThreads& webhook_threads)
    : node_(node), devices_(devices), srpc_(srpc), background_(node.parts.make_each([&](Part& part) {
        return std::make_unique<Background>(part.reactor(), webhook_threads);
      })) {}

Task<Result<void>> StorageService::start() {
  ASSERT(devices_.has_started());
  CO_TRY(co_await node_.parts.in_turn(
      [this](Part& part) { return part.transports().open(node_.parts.placement(), part.storage().server(), srpc_); }));
  co_await node_.parts.visit([this](Part& part) { start_background(part); });
  node_.endpoints["srpc"] = srpc_.to_string();
  co_return Result<void>();
}

void StorageService::start_background(Part& part) {
  StorageNode& storage = part.storage();
  storage.start_background();
  storage.start_bucket_worker(
      {.lifecycle_interval = node_.settings.s3_lifecycle_interval,
       .caller = &background_.of(part).webhooks,
       .region = node_.settings.s3_region,
       .index_limits = {.versions = node_.settings.s3_index_range_objects, .bytes = node_.settings.s3_index_range_size},
       .replication = {.remotes = &part.remotes(), .alarms = &storage.alarms()}});
  storage.start_file_worker();
  storage.start_device_watch();
  background_.of(part).scope.spawn(&StorageService::watch_health, this, &part);
}

Task<void> StorageService::watch_health(Part* part) {
  while (co_await part->reactor().sleep(kHealthInterval, background_.of(*part).scope.token())) {
    if (part->index() == 0) watch_data_directory();
    part->devices().poll_health([this](Id128 device, const Error& why) { fence_device(device, why); });
  }
}

// A shard fences itself when a write or flush fails. The other shards of the device must follow.
void StorageService::fence_device(Id128 device, const Error& why) const {
  LOG(error, "device {} has failed and refuses writes: {}", device.to_string(), why.message());
  for (const auto& part : node_.parts.all()) {
    part->reactor().post_from_any_thread([one = part.get(), device, why] { one->devices().fence(device, why); });
  }
}

// Other programs fill the file system, too, and the metadata store only looks when it has written something.
void StorageService::watch_data_directory() {
  const auto space = node_.store.disk_space();
  if (std::exchange(directory_nearly_full_, space.nearly_full) || !space.nearly_full) return;
  LOG(warn, "the file system of the data directory {} is nearly full ({} free): free space there",
      node_.directory.absolute_path(), format_size(space.available_bytes));
}

Task<void> StorageService::stop() {
  return node_.parts.in_parallel(
      [](Part& part) { return part.storage().hand_over(part.reactor().now() + kLeaderTransferTime); });
}

// In rounds, because the clients of one reactor use the groups of the others, and both use the others' connections.
Task<void> StorageService::close() {
  co_await node_.parts.in_parallel([this](Part& part) { return close_clients(&part); });
  co_await node_.parts.in_parallel([this](Part& part) { return close_groups(&part); });
  co_await node_.parts.in_parallel([](Part& part) { return part.transports().close(); });
  // A closed connection may have held a loan of a loan. Each lender must run once more, or a pool ends with a leak.
  for (int lender = 0; lender < 2; ++lender) co_await node_.parts.visit([](Part& /*part*/) {});
}

Task<void> StorageService::close_clients(Part* part) {
  co_await background_.of(*part).scope.close();
  co_await part->storage().close_clients();
}

Task<void> StorageService::close_groups(Part* part) const {
  co_await part->transports().stop_listening();
  co_await part->storage().close(part->reactor().now() + node_.settings.stop_timeout);
}

}  // namespace cairn::node
