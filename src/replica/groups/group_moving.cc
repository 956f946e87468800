// What a group does for those who copy it elsewhere, and for those who clear what is left of it.
#include <algorithm>
#include <utility>

#include "kv/batch.h"
#include "reactor/scope.h"
#include "replica/group.h"
#include "replica/groups/parent_search.h"

namespace cairn::replica {
namespace {

constexpr size_t kStep = 1000;         // chunks and keys at a time
constexpr size_t kDeletesAtOnce = 16;  // so that several share a journal write

struct ChunkDeletes {
  Group& group;
  std::vector<engine::ChunkId> chunks;
  size_t next = 0;
  Result<void> result;

  static Task<void> run(ChunkDeletes* self, CancelToken token) {
    while (self->next < self->chunks.size() && self->result) {
      Result<void> deleted = co_await self->group.chunk_delete(self->chunks[self->next++], token);
      if (!deleted) self->result = std::move(deleted);
    }
  }
};

}  // namespace

Task<Result<void>> Group::before_copy(CancelToken cancel) {
  if (split_pending_) {
    if (context_.shard.health()) co_return Error(Errc::unavailable, "the group is being split; try again");
    co_return Error(Errc::device_fenced, "its device failed during a split; restart the node to complete the split");
  }
  if (raft_ == nullptr) co_return co_await before_read(cancel);
  CO_TRY(open_for_calls());
  co_return raft_->health();
}

Task<Result<mem::BufChain>> Group::copy_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                             CancelToken cancel, engine::IoClass io_class) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_copy(cancel));
  auto data = co_await context_.shard.read(chunk, offset, length, cancel, mem::Purpose::request, io_class);
  if (data.code() == Errc::corrupt) (void)co_await redirect_read(chunk, data.error());
  co_return data;
}

Task<Result<std::vector<engine::ChunkId>>> Group::copy_list(engine::ChunkId after, size_t limit, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_copy(cancel));
  co_return co_await list_chunks(after, kLastChunk, limit, cancel);
}

Task<Result<std::optional<std::string>>> Group::copy_key(std::string key, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_copy(cancel));
  auto value = co_await kv_->get(key);
  if (const Result<void> trusted = check_trusted(key); !trusted) value = trusted.error();
  if (value.code() == Errc::corrupt) (void)on_corrupt_keys(value.error());
  co_return value;
}

Task<Result<kv::ScanResult>> Group::copy_keys(kv::ScanOptions options, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_copy(cancel));
  auto page = co_await scan_readable_keys(std::move(options));
  if (page.code() == Errc::corrupt) (void)on_corrupt_keys(page.error());
  co_return page;
}

Task<std::optional<ChangeLog::Batch>> Group::copy_changes(raft::Index after, raft::Index upto, uint64_t most) {
  if (const ChangeLog& recent = raft_->changes(); after >= recent.base()) co_return recent.read(after, upto, most);
  if (closing_) co_return std::nullopt;
  const UnderWay under_way(*this);
  co_return co_await raft_->stored_changes().read(after, upto, most);
}

Task<Result<std::vector<engine::CorruptPage>>> Group::verify_chunk(engine::ChunkId chunk, engine::Verification* series,
                                                                   CancelToken cancel) {
  const UnderWay under_way(*this);
  auto pages = co_await context_.shard.verify(chunk, series, cancel);
  if (pages.code() == Errc::corrupt) (void)co_await redirect_read(chunk, pages.error());
  co_return pages;
}

Task<Result<void>> Group::repair_chunk(engine::ChunkId chunk, engine::OfferedPages pages, CancelToken cancel) {
  const UnderWay under_way(*this);
  co_return co_await context_.shard.repair(chunk, std::move(pages), cancel);
}

Task<Result<void>> Group::store_lost_chunk(engine::ChunkId chunk, uint32_t size, CancelToken cancel) {
  ASSERT(raft_ == nullptr);
  const UnderWay under_way(*this);
  CO_TRY(co_await chunk_delete(chunk, cancel));
  CO_TRY(co_await chunk_zero(chunk, {0, size}, cancel));
  co_return co_await context_.shard.mark_lost(chunk);
}

Task<void> Group::watch_keys(size_t most_bytes) {
  // A batch that is being applied now would be in nobody's view: not noted, and not in the store yet.
  co_await freeze();
  watch_ = KeyWatch{.most_bytes = most_bytes, .changed = {}};
  frozen_ = false;
}

std::optional<std::set<std::string>> Group::take_changed_keys() {
  if (!watch_) return std::nullopt;
  KeyWatch taken = std::exchange(*watch_, KeyWatch{.most_bytes = watch_->most_bytes, .changed = {}});
  if (taken.too_many) return std::nullopt;
  return std::move(taken.changed);
}

void Group::note_changed_keys(const std::string& body) {
  KeyWatch& watch = *watch_;
  if (watch.too_many) return;
  const auto mutations = kv::decode_batch(body);
  ASSERT(mutations.has_value());  // it has been applied
  for (const kv::Mutation& mutation : *mutations) {
    if (watch.changed.insert(mutation.key).second) watch.bytes += mutation.key.size() + 64;
  }
  if (watch.bytes <= watch.most_bytes) return;
  watch.changed.clear();
  watch.too_many = true;
}

Task<void> Group::freeze() {
  frozen_ = true;
  while (proposing_ > 0) (void)co_await settled_.wait();
}

void Group::thaw() {
  frozen_ = false;
  watch_.reset();
}

Task<Result<void>> Group::split_alone(engine::GroupId child, uint32_t first_hash) {
  const UnderWay under_way(*this);
  CO_TRY(serving());
  ASSERT(raft_ == nullptr && last_hash_ < first_hash);
  co_await freeze();  // until the writes that came before the limit are applied
  frozen_ = false;
  CO_TRY(log_->health());
  co_return co_await context_.shard.split({.parent = id_, .child = child, .first_hash = first_hash});
}

Task<Result<void>> Group::note_copy(CancelToken cancel) {
  const UnderWay under_way(*this);
  WriteContext write(cancel);
  CO_TRY(begin_write(&write));
  co_return co_await propose({}, mem::Purpose::internal, write);
}

Task<Result<void>> Group::take_over(CopiedState copied) {
  // Another machine has written these keys.
  CO_TRY(auto machine, co_await kv::KvMachine::open(context_.loop, context_.store, {.prefix = store_prefix(id_)}));
  co_await quiet();  // a batch from its time as the leader may still hold latches of the old one
  kv_ = std::move(machine);
  kv_->wait_for_room();
  co_return co_await raft_->installer().end(std::move(copied));
}

Task<uint32_t> Group::find_parent(engine::ChunkId chunk) {
  if (!chunk_stat(chunk) || !control::VersionedChunk::is(chunk)) co_return 0;
  const UnderWay under_way(*this);
  co_await context_.loop.yield();  // for some it takes long
  co_return co_await search_parent(&context_.loop, &context_.shard, id_, chunk);
}

Task<std::vector<engine::ChunkId>> Group::find_versions(engine::ChunkId chunk) {
  const UnderWay under_way(*this);
  co_return co_await nearest_versions(&context_.shard, chunk);
}

std::optional<engine::ChunkStat> Group::chunk_stat(engine::ChunkId chunk) const {
  auto stat = context_.shard.stat(chunk);
  if (stat && stat->group != id_) return std::nullopt;
  return stat;
}

Task<uint64_t> Group::bytes_to_copy(engine::ChunkId after, engine::Index since) {
  const UnderWay under_way(*this);
  // All groups of a shard may be asked at once, and walking a large shard for each would outlast the calls.
  constexpr size_t kMaxCountingSteps = 32;
  const uint64_t key_bytes = kv_ == nullptr ? 0 : co_await kv_->approximate_bytes();
  uint64_t bytes = key_bytes;
  for (size_t steps = 0; steps < kMaxCountingSteps; ++steps) {
    const std::vector<engine::ChunkId> step = context_.shard.list(after, kStep);
    for (const engine::ChunkId& chunk : step) {
      if (const auto stat = chunk_stat(chunk); stat && stat->last_change > since) bytes += stat->size;
    }
    if (step.size() < kStep) co_return bytes;
    after = step.back();
    co_await context_.loop.yield();
  }
  co_return key_bytes + stored_bytes();
}

Task<Result<void>> Group::clear(CancelToken cancel) {
  CO_TRY(co_await clear_chunks(0, cancel));
  // Records that stay are never read, so they must not keep the place from being reused.
  (void)co_await StoredChanges::erase_all(&context_.store, store_prefix(id_), cancel);
  co_return co_await clear_keys(cancel);
}

Task<Result<void>> Group::clear_chunks(uint32_t first_hash, CancelToken cancel) {
  for (engine::ChunkId after{};;) {
    CO_TRY(auto chunks, co_await chunk_list(after, kStep, cancel));
    if (chunks.empty()) co_return Result<void>{};
    after = chunks.back();
    std::erase_if(chunks, [first_hash](const auto& chunk) { return engine::chunk_hash(chunk) < first_hash; });
    ChunkDeletes deletes{.group = *this, .chunks = std::move(chunks), .next = 0, .result = {}};
    Scope scope(context_.loop);
    for (size_t i = 0; i < kDeletesAtOnce; ++i) scope.spawn(&ChunkDeletes::run, &deletes, cancel);
    co_await scope.join();
    CO_TRY(std::move(deletes.result));
  }
}

Task<Result<void>> Group::clear_keys(CancelToken cancel) {
  for (;;) {
    // Keys of the greatest length fit a batch, too.
    CO_TRY(auto found,
           co_await kv_scan({.max_items = kStep, .max_bytes = kv::kMaxBatchBytes / 4, .keys_only = true}, cancel));
    if (found.items.empty()) co_return Result<void>{};
    kv::Batch batch;
    for (auto& item : found.items) batch.mutations.push_back({.key = std::move(item.key), .value = std::nullopt});
    CO_TRY(co_await kv_batch(std::move(batch), mem::Purpose::internal, cancel));
    if (cancel.cancelled()) co_return Error(cancel.reason());
  }
}

}  // namespace cairn::replica
