#include "node/groups/group_mover.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "base/log.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

// Rounds over what changed meanwhile: until so little is left that writes may wait for it, or it doesn't get less.
constexpr int kRounds = 8;
constexpr uint64_t kLittleBytes = uint64_t{8} << 20;
constexpr size_t kFewBatches = 1;
constexpr Duration kStorePause = milliseconds(200);

// What runs on the reactors of source and target. Results go where the mover waits for them.
struct MoveSteps {
  using Outcome = Task<Result<void>>;

  static replica::CopySource source_of(StorageNode* node, engine::GroupId group) {
    return {node->groups(), group, node->stopping()};
  }

  static Outcome receive(StorageNode* node, control::Move move) {
    CO_TRY(co_await node->groups().receive(move.group, move.to, node->stopping()));
    co_return Result<void>{};
  }
  static Outcome drop(StorageNode* node, engine::GroupId group) {
    node->groups().drop_received(group);
    co_return Result<void>{};
  }
  static Outcome position(StorageNode* node, engine::GroupId group, engine::Index* out) {
    CO_TRY(*out, source_of(node, group).position());
    co_return Result<void>{};
  }
  static Outcome list(StorageNode* node, engine::GroupId group, engine::ChunkId after, engine::Index since,
                      bool accepts_loss, replica::ChunkList* out) {
    replica::CopySource source = source_of(node, group);
    CO_TRY(*out, co_await source.list(after, since));
    co_return co_await source.check_maps(out, since, accepts_loss);
  }
  static Outcome take(StorageNode* node, engine::GroupId group, const replica::ChunkList* list, engine::Index since,
                      replica::CopyPace* pace, uint64_t* taken, uint64_t* stored) {
    ReceivedCopy target(*node, group);
    CO_TRY(*taken, co_await target.take(*list, since, pace));
    CO_TRY(*stored, target.stored_bytes());
    co_return Result<void>{};
  }
  static Outcome watch(StorageNode* node, engine::GroupId group, size_t most_bytes) {
    replica::CopySource source = source_of(node, group);
    co_return co_await source.watch_keys(most_bytes);
  }
  static Outcome scan(StorageNode* node, engine::GroupId group, std::string begin, kv::ScanResult* out) {
    replica::CopySource source = source_of(node, group);
    CO_TRY(*out, co_await source.scan(std::move(begin)));
    co_return Result<void>{};
  }
  static Outcome put(StorageNode* node, engine::GroupId group, std::vector<kv::Mutation>* mutations) {
    ReceivedCopy target(*node, group);
    co_return co_await target.put(std::move(*mutations));
  }
  static Outcome clear_keys(StorageNode* node, engine::GroupId group) {
    ReceivedCopy target(*node, group);
    co_return co_await target.clear_keys();
  }
  static Outcome changed(StorageNode* node, engine::GroupId group,
                         std::optional<std::vector<std::vector<kv::Mutation>>>* out) {
    replica::CopySource source = source_of(node, group);
    CO_TRY(*out, co_await source.changed_keys());
    co_return Result<void>{};
  }
  static Outcome freeze(StorageNode* node, engine::GroupId group) {
    replica::CopySource source = source_of(node, group);
    co_return co_await source.freeze();
  }
  static Outcome thaw(StorageNode* node, engine::GroupId group) {
    source_of(node, group).thaw();
    co_return Result<void>{};
  }
  static Outcome set_map(StorageNode* node, control::ClusterMap map) {
    node->set_map(std::move(map));
    co_return Result<void>{};
  }
  static Outcome measure(StorageNode* node, control::Load* load) {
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
    co_return Result<void>{};
  }
};

}  // namespace

// One move.
struct GroupMover::Way {
  control::Move move;
  uint16_t source = 0;  // poll groups
  uint16_t target = 0;
  Progress& progress;
  CancelToken cancel;
  replica::CopyPace pace{};
  engine::Index copied_to{};  // chunks that changed later are still to copy
  bool frozen = false;
  bool keys_forgotten = false;  // more changed than the source remembers: what is copied is no base to build on
};

Task<Result<void>> GroupMover::tell(uint16_t poll_group, control::ClusterMap map) {
  co_return co_await reactors_.on(
      poll_group, [&map](StorageNode& node) { return MoveSteps::set_map(&node, control::ClusterMap(map)); });
}

Task<Result<void>> GroupMover::change_map(std::function<void(control::ClusterMap&)> change, CancelToken cancel) {
  CO_TRY(co_await changing_.take(1, cancel));
  control::ClusterMap next = map_;
  ++next.epoch;
  change(next);
  Result<void> result =
      map_.is_cluster() ? Error(Errc::busy, "the node has just formed a cluster; try again") : next.check();
  while (result) {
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
    if (!co_await loop_.sleep(kStorePause, cancel)) result = Error(Errc::closed, "the node is stopping");
  }
  if (result) {
    // Who no longer has a group must know before who has it now: a reader with the old map must not find old data
    // after a writer with the new one was answered.
    std::vector<bool> told(reactors_.count());
    for (uint32_t group = 0; group < map_.group_count(); ++group) {
      if (map_.groups[group].replicas == next.groups[group].replicas) continue;
      const uint16_t source = map_.locate(engine::GroupId(group))->poll_group;
      if (!told[source]) (void)co_await tell(source, next);
      told[source] = true;
    }
    for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) {
      if (!told[poll_group]) (void)co_await tell(poll_group, next);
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
  for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) (void)co_await tell(poll_group, map);
  map_ = std::move(map);
  co_return Result<void>{};
}

Task<Result<void>> GroupMover::move(control::Move move, Progress* progress, CancelToken cancel) {
  const auto from = map_.locate(move.group);
  const auto to = map_.locate(move.to);
  if (!from || !to) co_return Error(Errc::invalid_argument, "no such group or shard");
  Way way{.move = move, .source = from->poll_group, .target = to->poll_group, .progress = *progress, .cancel = cancel};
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
  const engine::GroupId group = move.group;
  (void)co_await reactors_.on(way.source, [group](StorageNode& node) { return MoveSteps::thaw(&node, group); });
  (void)co_await reactors_.on(way.target, [group](StorageNode& node) { return MoveSteps::drop(&node, group); });
  co_return std::move(result).error().with_context(fmt::format("group {} was not moved", group.value));
}

Task<Result<void>> GroupMover::copy(Way* way) {
  const control::Move move = way->move;
  CO_TRY(co_await reactors_.on(way->target, [move](StorageNode& node) { return MoveSteps::receive(&node, move); }));
  CO_TRY(co_await copy_all_chunks(way));
  CO_TRY(co_await copy_keys(way));
  co_return co_await finish_frozen(way);
}

Task<Result<void>> GroupMover::copy_all_chunks(Way* way) {
  uint64_t before = UINT64_MAX;
  for (int round = 0; round < kRounds; ++round) {
    CO_TRY(const uint64_t bytes, co_await copy_chunks(way, way->copied_to));
    if (bytes <= kLittleBytes || bytes >= before) break;
    before = bytes;
  }
  co_return Result<void>{};
}

// Those that changed after `since`.
Task<Result<uint64_t>> GroupMover::copy_chunks(Way* way, engine::Index since) {
  const engine::GroupId group = way->move.group;
  engine::Index position;
  CO_TRY(co_await reactors_.on(way->source,
                               [&](StorageNode& node) { return MoveSteps::position(&node, group, &position); }));
  uint64_t taken = 0;
  replica::ChunkList list;
  do {
    if (way->cancel.cancelled()) co_return Error(way->cancel.reason());
    const engine::ChunkId after = list.until;
    const bool accepts_loss = accepts_loss_ && accepts_loss_(map_.locate(group)->device);
    CO_TRY(co_await reactors_.on(way->source, [&](StorageNode& node) {
      return MoveSteps::list(&node, group, after, since, accepts_loss, &list);
    }));
    uint64_t bytes = 0;
    uint64_t stored = 0;
    CO_TRY(co_await reactors_.on(way->target, [&](StorageNode& node) {
      return MoveSteps::take(&node, group, &list, since, &way->pace, &bytes, &stored);
    }));
    taken += bytes;
    way->progress.copied_bytes = stored;
  } while (list.more);
  way->copied_to = position;
  co_return taken;
}

Task<Result<void>> GroupMover::copy_keys(Way* way) {
  const engine::GroupId group = way->move.group;
  if (!way->frozen) {
    CO_TRY(co_await reactors_.on(
        way->source, [&](StorageNode& node) { return MoveSteps::watch(&node, group, options_.watched_key_bytes); }));
  }
  kv::ScanResult page;
  std::string begin;
  do {
    if (way->cancel.cancelled()) co_return Error(way->cancel.reason());
    CO_TRY(co_await reactors_.on(way->source,
                                 [&](StorageNode& node) { return MoveSteps::scan(&node, group, begin, &page); }));
    if (page.items.empty()) break;
    begin = page.items.back().key + '\0';
    std::vector<kv::Mutation> mutations;
    mutations.reserve(page.items.size());
    for (auto& item : page.items) mutations.push_back({.key = std::move(item.key), .value = std::move(item.value)});
    CO_TRY(co_await reactors_.on(way->target,
                                 [&](StorageNode& node) { return MoveSteps::put(&node, group, &mutations); }));
  } while (page.more);
  for (int round = 0; round < kRounds && !way->frozen; ++round) {
    CO_TRY(const auto batches, co_await copy_changed_keys(way));
    if (!batches || *batches <= kFewBatches) break;
  }
  co_return Result<void>{};
}

Task<Result<std::optional<size_t>>> GroupMover::copy_changed_keys(Way* way) {
  const engine::GroupId group = way->move.group;
  std::optional<std::vector<std::vector<kv::Mutation>>> batches;
  CO_TRY(co_await reactors_.on(way->source,
                               [&](StorageNode& node) { return MoveSteps::changed(&node, group, &batches); }));
  if (!batches) {
    way->keys_forgotten = true;
    way->progress.keys_twice = true;
    co_return std::optional<size_t>();
  }
  for (auto& batch : *batches) {
    CO_TRY(co_await reactors_.on(way->target, [&](StorageNode& node) { return MoveSteps::put(&node, group, &batch); }));
  }
  co_return std::optional(batches->size());
}

Task<Result<void>> GroupMover::finish_frozen(Way* way) {
  const engine::GroupId group = way->move.group;
  CO_TRY(co_await reactors_.on(way->source, [group](StorageNode& node) { return MoveSteps::freeze(&node, group); }));
  way->frozen = true;
  CO_TRY(co_await copy_chunks(way, way->copied_to));
  CO_TRY(co_await copy_changed_keys(way));
  if (!way->keys_forgotten) co_return Result<void>{};
  CO_TRY(
      co_await reactors_.on(way->target, [group](StorageNode& node) { return MoveSteps::clear_keys(&node, group); }));
  co_return co_await copy_keys(way);
}

Task<Result<control::Load>> GroupMover::load() {
  control::Load load{.shards = {}, .group_bytes = std::vector<uint64_t>(map_.groups.size())};
  for (uint16_t poll_group = 0; poll_group < reactors_.count(); ++poll_group) {
    CO_TRY(co_await reactors_.on(poll_group, [&](StorageNode& node) { return MoveSteps::measure(&node, &load); }));
  }
  co_return load;
}

}  // namespace cairn::node
