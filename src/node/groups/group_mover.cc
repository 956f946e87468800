#include "node/groups/group_mover.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "base/log.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

// Rounds over what changed meanwhile: until so little is left that writes may wait for it, or it doesn't get less.
constexpr int kRounds = 8;
constexpr uint64_t kLittleBytes = uint64_t{8} << 20;
constexpr size_t kFewBatches = 1;
constexpr Duration kStorePause = milliseconds(200);

class MovedGroup final : public replica::CopySource {
 public:
  MovedGroup(StorageNode& node, engine::GroupId id) : CopySource(node.groups(), id, node.stopping()) {}

  Task<Result<engine::Index>> last_change() { co_return position(); }
  Task<Result<replica::ChunkList>> list_checked(engine::ChunkId after, engine::Index since, bool accepts_loss) {
    CO_TRY(replica::ChunkList listed, co_await list(after, since));
    CO_TRY(co_await check_maps(&listed, since, accepts_loss));
    co_return listed;
  }
  Task<Result<void>> stay() {
    thaw();
    co_return Result<void>{};
  }
};

Task<Result<void>> run_plain_step(const std::function<void(StorageNode&)>* step, StorageNode* node) {
  (*step)(*node);
  co_return Result<void>{};
}

void add_reactor_load(StorageNode* node, control::Load* load) {
  for (const auto& own : node->shards()) {
    const engine::SpaceUsage usage = own.usage();
    load->shards.push_back({.place = {.device = own.device, .shard = own.number},
                            .total_bytes = usage.total_bytes,
                            .free_bytes = usage.free_bytes - std::min(usage.free_bytes, usage.reserve_bytes),
                            .healthy = own.shard->health().has_value()});
  }
  load->narrow_bytes.resize(load->group_bytes.size());
  for (uint32_t number = 0; number < load->group_bytes.size(); ++number) {
    const auto group = node->groups().find(engine::GroupId(number));
    if (!group) continue;
    load->group_bytes[number] = (*group)->stored_bytes();
    load->narrow_bytes[number] = (*group)->meter().usage().narrow_bytes;
  }
}

}  // namespace

// One move.
struct GroupMover::Way {
  RemoteEnd<MovedGroup> source;
  RemoteEnd<ReceivedCopy> target;
  control::ReplicaEntry to;
  Progress& progress;
  CancelToken cancel;
  bool yields = true;           // to clients
  engine::Index copied_to{};    // chunks that changed later are still to copy
  bool keys_forgotten = false;  // more changed than the source remembers: what is copied is no base to build on
};

Task<void> Reactors::visit_one(uint16_t poll_group, std::function<void(StorageNode&)> step) {
  (void)co_await on(poll_group, [&step](StorageNode& node) { return run_plain_step(&step, &node); });
}

Task<void> GroupMover::tell(uint16_t poll_group, const control::ClusterMap& map) {
  return reactors_.visit_one(poll_group, [&map](StorageNode& node) { node.set_map(map); });
}

Task<Result<void>> GroupMover::change_map(std::function<void(control::ClusterMap&)> change, CancelToken cancel) {
  CO_TRY(co_await changing_.take(1, cancel));
  control::ClusterMap next = map_;
  ++next.epoch;
  change(next);
  Result<void> result =
      map_.is_cluster() ? Error(Errc::busy, "the node has just formed a cluster; try again") : next.check();
  for (Backoff backoff(loop_, {kStorePause}, Time::never(), cancel); result;) {
    Result<void> replaced = co_await maps_.replace(next);
    if (replaced) break;
    // It may be in the store and not durable: then it can be neither used nor forgotten before it is.
    const auto stored = co_await maps_.load();
    if (stored && *stored && (*stored)->epoch < next.epoch) {
      result = std::move(replaced);
      break;
    }
    LOG(error, "can't persist the cluster map; retrying: {}", replaced.error().to_string());
    if (stored && *stored) next.epoch = (*stored)->epoch + 1;
    if (!co_await backoff.wait()) result = Error(Errc::closed, "the node is stopping");
  }
  if (result) {
    // Who no longer has a group must know before who has it now: a reader with the old map must not find old data
    // after a writer with the new one was answered.
    std::vector<bool> told(reactors_.count());
    for (uint32_t group = 0; group < map_.group_count(); ++group) {
      if (map_.groups[group].replicas == next.groups[group].replicas) continue;
      const uint16_t source = map_.locate(engine::GroupId(group))->poll_group;
      if (!told[source]) co_await tell(source, next);
      told[source] = true;
    }
    for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) {
      if (!told[poll_group]) co_await tell(poll_group, next);
    }
    map_ = std::move(next);
  }
  changing_.give();
  co_return result;
}

Task<Result<void>> GroupMover::adopt(control::ClusterMap map) {
  CO_TRY(co_await changing_.take());
  const Turn turn(changing_);
  if (map.epoch <= map_.epoch) co_return Result<void>{};
  // Durable first: a restart with an older map would erase the replicas that this one has put here.
  CO_TRY(co_await maps_.replace(map));
  for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) co_await tell(poll_group, map);
  map_ = std::move(map);
  co_return Result<void>{};
}

Task<Result<void>> GroupMover::move(control::Move move, Progress* progress, CancelToken cancel) {
  const auto from = map_.locate(move.group);
  const auto to = map_.locate(move.to);
  if (!from || !to) co_return Error(Errc::invalid_argument, "no such group or shard");
  Way way{.source = {reactors_, from->poll_group, move.group},
          .target = {reactors_, to->poll_group, move.group},
          .to = move.to,
          .progress = *progress,
          .cancel = cancel};
  Result<void> result = co_await copy(&way);
  if (result) {
    LOG(debug, "copied group {} ({} bytes)", move.group.value, progress->copied_bytes);
    result = co_await change_map(
        [move, has_lost_keys = has_lost_keys_ && has_lost_keys_(move.group)](control::ClusterMap& map) {
          control::GroupEntry& group = map.groups[move.group.value];
          group.epoch = map.epoch;
          group.replicas = {move.to};
          if (!has_lost_keys) return;
          group.recovered = map.epoch;
          ++group.losses;
        },
        cancel);
    // Whose the group is will be known at the next start; until then nobody may write to it.
    if (result.code() == Errc::closed) co_return result;
  }
  if (result) co_return result;
  (void)co_await way.source.call(&MovedGroup::stay);
  (void)co_await way.target.call(&ReceivedCopy::drop);
  co_return std::move(result).error().with_context(fmt::format("group {} was not moved", move.group.value));
}

Task<Result<void>> GroupMover::copy(Way* way) {
  CO_TRY(co_await way->target.call(&ReceivedCopy::receive, way->to));
  uint64_t before = UINT64_MAX;
  for (int round = 0; round < kRounds; ++round) {
    CO_TRY(const uint64_t bytes, co_await copy_chunks(way));
    // A copy that does not gain on the writes would leave them waiting for all of it, so it stops yielding.
    if (bytes <= kLittleBytes || (bytes >= before && !way->yields)) break;
    if (bytes >= before / 2) way->yields = false;
    before = bytes;
  }
  CO_TRY(co_await way->source.call(&MovedGroup::watch_keys, options_.watched_key_bytes));
  CO_TRY(co_await copy_keys(way));
  for (int round = 0; round < kRounds; ++round) {
    CO_TRY(const size_t batches, co_await copy_changed_keys(way));
    if (batches <= kFewBatches) break;
  }
  way->yields = false;
  CO_TRY(co_await way->source.call(&MovedGroup::freeze));
  CO_TRY(co_await copy_chunks(way));
  CO_TRY(co_await copy_changed_keys(way));
  if (!way->keys_forgotten) co_return Result<void>{};
  CO_TRY(co_await way->target.call(&ReceivedCopy::clear_keys));
  co_return co_await copy_keys(way);
}

// Those that changed since the last call.
Task<Result<uint64_t>> GroupMover::copy_chunks(Way* way) {
  CO_TRY(const engine::Index position, co_await way->source.call(&MovedGroup::last_change));
  uint64_t taken = 0;
  uint64_t written_meanwhile = 0;
  replica::ChunkList list;
  do {
    if (way->cancel.cancelled()) co_return Error(way->cancel.reason());
    const bool accepts_loss = accepts_loss_ && accepts_loss_(map_.locate(way->source.group)->device);
    CO_TRY(list, co_await way->source.call(&MovedGroup::list_checked, list.until, way->copied_to, accepts_loss));
    for (const replica::ListedChunk& chunk : list.chunks) {
      if (chunk.last_change > position) written_meanwhile += chunk.size;
    }
    // New chunks lengthen the list, so a round that does not gain on the writes would never end.
    if (2 * written_meanwhile > taken + kLittleBytes) way->yields = false;
    uint64_t stored = 0;
    CO_TRY(const uint64_t bytes,
           co_await way->target.call(&ReceivedCopy::take, &list, way->copied_to, way->yields, &stored));
    taken += bytes;
    way->progress.copied_bytes = stored;
  } while (list.more);
  way->copied_to = position;
  co_return taken;
}

Task<Result<void>> GroupMover::copy_keys(Way* way) {
  for (std::string begin; !way->cancel.cancelled();) {
    CO_TRY(kv::ScanResult page, co_await way->source.call(&MovedGroup::scan, begin));
    if (page.items.empty()) co_return Result<void>{};
    begin = page.items.back().key + '\0';
    CO_TRY(co_await way->target.call(&ReceivedCopy::put_items, std::move(page.items)));
    if (!page.more) co_return Result<void>{};
  }
  co_return Error(way->cancel.reason());
}

Task<Result<size_t>> GroupMover::copy_changed_keys(Way* way) {
  CO_TRY(auto batches, co_await way->source.call(&MovedGroup::changed_keys));
  if (!batches) {
    way->keys_forgotten = way->progress.keys_twice = true;
    co_return 0;
  }
  for (auto& batch : *batches) CO_TRY(co_await way->target.call(&ReceivedCopy::put, std::move(batch)));
  co_return batches->size();
}

Task<Result<control::Load>> GroupMover::load() {
  control::Load load{.shards = {}, .group_bytes = std::vector<uint64_t>(map_.groups.size())};
  for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) {
    co_await reactors_.visit_one(poll_group, [&](StorageNode& node) { add_reactor_load(&node, &load); });
  }
  co_return load;
}

}  // namespace cairn::node
