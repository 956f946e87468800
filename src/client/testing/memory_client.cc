#include "client/testing/memory_client.h"

#include <algorithm>
#include <utility>

#include "base/mismatch.h"
#include "control/placement.h"
#include "kv/folder_scan.h"
#include "kv/map_scan.h"

namespace cairn::client {
namespace {

uint64_t pages_of(uint64_t bytes) { return (bytes + 4095) / 4096 * 4096; }

}  // namespace

MemoryClient::MemoryClient(Loop& loop, mem::Pool& pool, Options options)
    : loop_(loop), pool_(pool), options_(options), groups_(options.groups), powered_since_(loop.now()) {
  const Id128 node{{1}};
  map_ = *control::make_single_node_map(Id128{{2}}, {.id = node, .name = "memory", .address = ""},
                                        {{.id = Id128{{3}}, .node = node, .shards = 1}}, options.groups);
}

void MemoryClient::set_map(control::ClusterMap map) {
  map_ = std::move(map);
  for (size_t group = groups_.size(); group < map_.groups.size(); ++group) {
    const control::GroupEntry& entry = map_.groups[group];
    const uint64_t lost = entry.split_epoch == 0 ? 0 : lost_chunks(entry.parent);
    groups_.emplace_back().lost_chunks = lost;
  }
}

engine::GroupId MemoryClient::group_of_chunk(engine::ChunkId chunk) const { return map_.group_of_chunk(chunk); }
engine::GroupId MemoryClient::group_of_key(Id128 salt) const { return map_.group_of_key(salt); }

std::vector<engine::GroupId> MemoryClient::all_groups() const {
  std::vector<engine::GroupId> all;
  all.reserve(group_count());
  for (uint32_t i = 0; i < group_count(); ++i) all.emplace_back(i);
  return all;
}

Task<void> MemoryClient::take_time() {
  if (options_.latency_max.ns == 0) co_return;
  const auto time = static_cast<int64_t>(loop_.rng().below(static_cast<uint64_t>(options_.latency_max.ns)));
  (void)co_await loop_.sleep(nanoseconds(time));
}

Task<Result<void>> MemoryClient::before(Operation operation, engine::GroupId group, Passage& passage,
                                        CallContext context) {
  ++calls_[static_cast<size_t>(operation)];
  passage.power_losses = power_losses_;
  if (fault_hook_) passage.fault = fault_hook_(operation);
  if (context.cancel.cancelled()) co_return Error(context.cancel.reason());
  co_await take_time();
  for (const Time limit = std::min(context.deadline, loop_.now() + kCallTimeout); leaderless_.contains(group);) {
    constexpr Duration kRetryPause = milliseconds(50);
    if (loop_.now() + kRetryPause >= limit) co_return Error(Errc::unavailable, "the group has no leader");
    CO_TRY(co_await loop_.sleep(kRetryPause, context.cancel));
  }
  if (!powered_ || power_losses_ != passage.power_losses) co_return Error(Errc::closed, "the cluster is down");
  if (context.deadline <= loop_.now()) co_return Error(Errc::timed_out);
  if (missing_.contains(group)) co_return Error(Errc::device_fenced, "its device is missing");
  if (passage.fault == Fault::refuse) co_return Error(Errc::unavailable, "refused on demand");
  if (passage.fault == Fault::time_out) co_return Error(Errc::timed_out, "on demand");
  if (passage.fault == Fault::lose_call) co_return Error(Errc::closed, "lost on demand, without effect");
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::after(Passage passage) {
  co_await take_time();
  if (power_losses_ != passage.power_losses) co_return Error(Errc::closed, "the cluster went down");
  if (passage.fault == Fault::lose_reply) co_return Error(Errc::closed, "lost on demand, with its effect");
  co_return Result<void>{};
}

void MemoryClient::lose_chunks(const std::set<engine::GroupId>& groups) {
  ++epoch_;
  for (const engine::GroupId group : groups) groups_[group.value].lost_chunks = epoch_;
  std::erase_if(chunks_, [&](const auto& item) {
    if (!groups.contains(group_of_chunk(item.first))) return false;
    used_ -= pages_of(item.second.bytes.size());
    return true;
  });
}

void MemoryClient::power_on() {
  powered_ = true;
  powered_since_ = loop_.now();
  for (Group& group : groups_) group.leases.clear();
}

Task<Result<void>> MemoryClient::chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                             CallContext context) {
  ASSERT(offset % engine::kPageBytes == 0);
  ASSERT(offset + data.size() <= engine::kChunkBytes);
  for (size_t i = 0; i < data.slices().size(); ++i) {
    const mem::Buf& slice = data.slices()[i];
    ASSERT(reinterpret_cast<uintptr_t>(slice.data()) % engine::kPageBytes == 0);
    ASSERT(i + 1 == data.slices().size() || slice.size() % engine::kPageBytes == 0);
  }
  return change(chunk, offset, std::move(data), context);
}

Result<MemoryClient::Chunk*> MemoryClient::grow(engine::ChunkId chunk, size_t size) {
  const auto found = chunks_.find(chunk);
  const size_t old_size = found == chunks_.end() ? 0 : found->second.bytes.size();
  const size_t new_size = std::max(old_size, size);
  const uint64_t growth = pages_of(new_size) - pages_of(old_size);
  if (used_ + growth > options_.capacity) return Error(Errc::no_space, "the test's cluster is full");
  used_ += growth;
  Chunk& target = chunks_[chunk];
  target.bytes.resize(new_size);
  return &target;
}

Task<Result<void>> MemoryClient::change(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                        CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_write, group_of_chunk(chunk), passage, context));
  CO_TRY(Chunk * target, grow(chunk, offset + data.size()));
  data.copy_metadata_to(std::span(target->bytes).subspan(offset, data.size()));
  data.clear();
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                              CallContext context) {
  return change(chunk, offset, std::move(data), context);
}

Task<Result<void>> MemoryClient::chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                                         mem::BufChain data, CallContext context) {
  ASSERT(expected.size() == data.size());
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_write, group_of_chunk(chunk), passage, context));
  std::vector<std::byte> wanted(expected.size());
  expected.copy_metadata_to(wanted);
  const auto found = chunks_.find(chunk);
  for (size_t i = 0; i < wanted.size(); ++i) {
    const bool there = found != chunks_.end() && offset + i < found->second.bytes.size();
    if (wanted[i] != (there ? found->second.bytes[offset + i] : std::byte{})) {
      co_return mismatch_error(i);
    }
  }
  CO_TRY(Chunk * target, grow(chunk, offset + data.size()));
  data.copy_metadata_to(std::span(target->bytes).subspan(offset, data.size()));
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::chunk_zero(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_write, group_of_chunk(chunk), passage, context));
  CO_TRY(Chunk * target, grow(chunk, range.end()));
  std::ranges::fill(std::span(target->bytes).subspan(range.offset, range.length), std::byte{});
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::chunk_discard(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_write, group_of_chunk(chunk), passage, context));
  if (const auto found = chunks_.find(chunk); found != chunks_.end()) {
    const size_t first = (range.offset + engine::kPageBytes - 1) / engine::kPageBytes * engine::kPageBytes;
    const size_t end =
        std::min<size_t>(range.end() / engine::kPageBytes * engine::kPageBytes, found->second.bytes.size());
    for (size_t at = first; at < end; ++at) found->second.bytes[at] = std::byte{};
  }
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CallContext context) {
  ASSERT(group_of_chunk(source) == group_of_chunk(chunk));
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_clone, group_of_chunk(chunk), passage, context));
  if (chunks_.contains(chunk)) co_return Error(Errc::already_exists, "the chunk is there");
  const auto found = chunks_.find(source);
  if (found == chunks_.end()) co_return Error(Errc::not_found, "there is no chunk to clone");
  const std::vector<std::byte> bytes = found->second.bytes;
  CO_TRY(Chunk * target, grow(chunk, bytes.size()));
  target->bytes = bytes;
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::chunk_clone_range(engine::ChunkId source, engine::ChunkId chunk, engine::Extent range,
                                                   CallContext context) {
  ASSERT(group_of_chunk(source) == group_of_chunk(chunk) && source != chunk);
  ASSERT(range.length > 0 && (range.offset | range.length) % engine::kUnitBytes == 0);
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_clone, group_of_chunk(chunk), passage, context));
  if (!chunks_.contains(source)) co_return Error(Errc::not_found, "there is no chunk to clone");
  const std::vector<std::byte>& from = chunks_.at(source).bytes;
  CO_TRY(Chunk * target, grow(chunk, from.size() > range.offset ? std::min<size_t>(from.size(), range.end()) : 0));
  for (size_t at = range.offset; at < std::min<size_t>(range.end(), target->bytes.size()); ++at) {
    target->bytes[at] = at < from.size() ? from[at] : std::byte{};
  }
  co_return co_await after(passage);
}

Task<Result<mem::BufChain>> MemoryClient::chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                                     CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_read, group_of_chunk(chunk), passage, context));
  auto found = chunks_.find(chunk);
  if (found == chunks_.end()) co_return Error(Errc::not_found, "no such chunk");
  if (found->second.damaged) co_return Error(Errc::corrupt, "damaged on demand");
  const size_t size = found->second.bytes.size();
  if (offset >= size) co_return mem::BufChain();
  const size_t wanted = std::min<size_t>(length, size - offset);
  CO_TRY(mem::BufChain out, co_await pool_.alloc_chain(wanted, mem::Purpose::client, context.cancel));
  // It may have gone while memory was waited for.
  found = chunks_.find(chunk);
  if (found == chunks_.end()) co_return Error(Errc::not_found, "no such chunk");
  size_t at = offset;
  for (const mem::Buf& slice : out.slices()) {
    mem::Buf writable = slice;
    std::ranges::copy(std::span(found->second.bytes).subspan(at, slice.size()), writable.writable());
    at += slice.size();
  }
  CO_TRY(co_await after(passage));
  co_return out;
}

Task<Result<void>> MemoryClient::chunk_delete(engine::ChunkId chunk, CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_delete, group_of_chunk(chunk), passage, context));
  if (const auto found = chunks_.find(chunk); found != chunks_.end()) {
    used_ -= pages_of(found->second.bytes.size());
    chunks_.erase(found);
  }
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<std::vector<engine::ChunkId>>> MemoryClient::chunk_list(engine::GroupId group, engine::ChunkId after_id,
                                                                    size_t limit, CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::chunk_list, group, passage, context));
  std::vector<engine::ChunkId> out;
  for (auto at = chunks_.upper_bound(after_id); at != chunks_.end() && out.size() < limit; ++at) {
    if (group_of_chunk(at->first) == group) out.push_back(at->first);
  }
  CO_TRY(co_await after(passage));
  co_return out;
}

Task<Result<std::optional<std::string>>> MemoryClient::kv_get(engine::GroupId group, std::string key,
                                                              CallContext context) {
  ASSERT(key.size() <= kMaxKeyBytes);
  Passage passage;
  CO_TRY(co_await before(Operation::kv_get, group, passage, context));
  const Map& map = groups_[group.value].map;
  std::optional<std::string> value;
  if (const auto found = map.find(key); found != map.end()) value = found->second;
  CO_TRY(co_await after(passage));
  co_return value;
}

Task<Result<kv::ScanResult>> MemoryClient::kv_scan(engine::GroupId group, kv::ScanOptions options,
                                                   CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::kv_scan, group, passage, context));
  kv::ScanResult result = kv::scan_map(groups_[group.value].map, options);
  if (!options.delimiter.text.empty()) {
    const auto step = [this, group](kv::ScanOptions part) { return scan_now(group, std::move(part)); };
    CO_TRY(result, co_await kv::scan_folders(loop_, step, options));
  }
  if (scan_hook_) scan_hook_(options, result);
  CO_TRY(co_await after(passage));
  co_return result;
}

Task<Result<kv::ScanResult>> MemoryClient::scan_now(engine::GroupId group, kv::ScanOptions options) {
  co_return kv::scan_map(groups_[group.value].map, options);
}

bool MemoryClient::holds(const Map& map, const kv::Condition& condition) {
  const auto found = map.find(condition.key);
  switch (condition.kind) {
    case kv::Condition::Kind::absent:
      return found == map.end();
    case kv::Condition::Kind::present:
      return found != map.end();
    case kv::Condition::Kind::equals:
      return found != map.end() && found->second == condition.value;
  }
  return false;
}

Result<void> MemoryClient::commit(Map& map, kv::Batch batch) {
  for (size_t i = 0; i < batch.conditions.size(); ++i) {
    if (!holds(map, batch.conditions[i])) return mismatch_error(i);
  }
  for (kv::Mutation& mutation : batch.mutations) {
    if (mutation.value) {
      map.insert_or_assign(std::move(mutation.key), *std::move(mutation.value));
    } else {
      map.erase(mutation.key);
    }
  }
  return {};
}

Task<Result<void>> MemoryClient::kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose /*purpose*/,
                                          CallContext context) {
  CO_TRY(kv::encode_batch(batch.mutations));  // its limits
  for (const kv::Mutation& mutation : batch.mutations) ASSERT(mutation.key.size() <= kMaxKeyBytes);
  Passage passage;
  CO_TRY(co_await before(Operation::kv_batch, group, passage, context));
  if (batch.brings_data && (keys_full_ || used_ >= options_.capacity)) {
    co_return Error(Errc::no_space, "no room for data in the test's cluster");
  }
  Group& where = groups_[group.value];
  for (kv::Batch& earlier : std::exchange(where.delayed, {})) (void)commit(where.map, std::move(earlier));
  if (passage.fault == Fault::delay) {
    where.delayed.push_back(std::move(batch));
    co_return Error(Errc::timed_out, "delayed on demand");
  }
  CO_TRY(commit(where.map, std::move(batch)));
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<void>> MemoryClient::lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) {
  ASSERT(ttl <= kMaxLease);
  Passage passage;
  CO_TRY(co_await before(Operation::lease, group, passage, context));
  Time& until = groups_[group.value].leases[what];
  until = std::max(until, loop_.now() + ttl);
  CO_TRY(co_await after(passage));
  co_return Result<void>{};
}

Task<Result<Client::LeaseCheck>> MemoryClient::lease_check(engine::GroupId group, std::vector<Id128> what,
                                                           CallContext context) {
  Passage passage;
  CO_TRY(co_await before(Operation::lease, group, passage, context));
  LeaseCheck check;
  check.memory = loop_.now() - powered_since_;
  for (const Id128& id : what) {
    const auto found = groups_[group.value].leases.find(id);
    check.held.push_back(found != groups_[group.value].leases.end() && found->second > loop_.now());
  }
  CO_TRY(co_await after(passage));
  co_return check;
}

std::vector<engine::ChunkId> MemoryClient::chunks() const {
  std::vector<engine::ChunkId> out;
  out.reserve(chunks_.size());
  for (const auto& [id, chunk] : chunks_) out.push_back(id);
  return out;
}

Task<bool> MemoryClient::await_copies(engine::GroupId group, Time /*written_by*/, CancelToken /*cancel*/) {
  if (copy_hook_) copy_hook_(group);
  co_return !lagging_.contains(group) && !leaderless_.contains(group);
}

void MemoryClient::recover(engine::GroupId group, Map keys) {
  groups_[group.value].map = std::move(keys);
  map_.groups[group.value].recovered = ++epoch_;
  ++map_.groups[group.value].losses;
}

void MemoryClient::recover_with_saved_chunks(engine::GroupId group, Map keys) {
  recover(group, std::move(keys));
  const auto is_in_group = [&](const auto& item) { return group_of_chunk(item.first) == group; };
  std::erase_if(chunks_, is_in_group);
  for (const auto& item : saved_chunks_) {
    if (is_in_group(item)) chunks_.insert(item);
  }
  used_ = 0;
  for (const auto& [id, chunk] : chunks_) used_ += pages_of(chunk.bytes.size());
}

}  // namespace cairn::client
