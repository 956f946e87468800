#include "node/devices/outdated_copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>

#include "base/assert.h"
#include "base/log.h"
#include "cluster/recovery/journal_marks.h"
#include "engine/journal_reach.h"
#include "engine/uring_device.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

std::string journal_marks_path(const DataDirectory& directory) {
  return DataDirectory::journal_marks_in(directory.absolute_path());
}

cluster::JournalMarks load_journal_marks(const DataDirectory& directory) {
  const std::string bytes = read_small_file(journal_marks_path(directory)).value_or("");
  return cluster::JournalMarks::decode(bytes).value_or(cluster::JournalMarks());
}

bool must_be_current(const control::ClusterMap& map, Id128 device) {
  return std::ranges::any_of(map.groups, [&](const control::GroupEntry& group) {
    return std::ranges::count(group.replicas, device, &control::ReplicaEntry::device) > 0 &&
           (!map.is_cluster() || (group.replicas.size() == 1 && !map.code_of(group.pool)));
  });
}

}  // namespace

Task<void> store_journal_positions(const NodeContext& node, const control::ClusterMap& map) {
  if (map.is_cluster()) co_return;
  struct Sum {
    uint64_t position = 0;
    uint32_t unread_shards = 0;
  };
  std::map<Id128, Sum> sums;
  for (const control::DeviceEntry& device : map.devices) sums[device.id].unread_shards = device.shards;
  co_await node.parts.visit([&sums](Part& part) {
    for (const StorageNode::OwnShard& own : part.storage().shards()) {
      const auto sum = sums.find(own.device);
      if (sum == sums.end() || !own.shard->health()) continue;
      sum->second.position += own.shard->journal_position().now;
      --sum->second.unread_shards;
    }
  });
  const Result<void> stored = co_await node.blocking([&]() -> Result<void> {
    const cluster::JournalMarks before = load_journal_marks(node.directory);
    cluster::JournalMarks marks{.node = node.id(), .own = before.own};
    std::erase_if(marks.own, [&sums](const auto& item) { return !sums.contains(item.first); });
    for (const auto& [device, sum] : sums) {
      if (sum.unread_shards == 0) marks.own[device].position = sum.position;
    }
    if (marks == before) return {};
    return write_file_durably(journal_marks_path(node.directory), marks.encode(), 0600);
  });
  if (!stored) LOG(debug, "can't store the journal positions: {}", stored.error().message());
}

uint64_t stored_journal_position(const DataDirectory& directory, Id128 device) {
  cluster::JournalMarks marks = load_journal_marks(directory);
  return (marks.own.contains(device) ? marks.own : marks.witnessed)[device].position;
}

Task<Result<void>> check_not_outdated(const DeviceSetup& setup, const engine::DiskFile& disk, engine::DeviceInfo info,
                                      uint64_t stored_position) {
  ASSERT(setup.map != nullptr);
  // The shards of a device without a store compare their checkpoints with the data directory.
  if (!info.has_store || !must_be_current(*setup.map, info.device)) co_return Result<void>();
  Registry registry;
  engine::UringDevice device(setup.reactor, disk, registry);
  const Result<bool> is_behind = co_await engine::journals_end_before({device, setup.pool}, info, stored_position);
  // Opening the shards reports what can't be read.
  if (!is_behind.value_or(false)) co_return Result<void>();
  co_return Error(
      Errc::invalid_argument,
      fmt::format("{} is an outdated copy of device {}, or has lost acknowledged writes: attach the current "
                  "device. If that is lost and its data has no redundancy, you can give up the later "
                  "writes: stop the node, delete {}, and start it",
                  disk.path(), info.device.to_string().substr(0, 8), journal_marks_path(setup.directory)));
}

}  // namespace cairn::node
