#include "replica/group_copy.h"

#include <algorithm>
#include <bit>
#include <set>
#include <utility>

#include "engine/geometry.h"
#include "kv/batch.h"
#include "mem/compare.h"
#include "mem/copy.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/catch_up/unit_digests.h"
#include "replica/catch_up/unit_sharing.h"

namespace cairn::replica {
namespace {

constexpr size_t kListed = 1000;
constexpr size_t kFirstListStep = 8;
constexpr uint64_t kBytesPerList = uint64_t{16} << 20;  // to copy before the source is asked again
// Searches for parents can be slow, and a list must arrive before its call times out.
constexpr Duration kTimePerChunkList = seconds(3);
constexpr size_t kChunksAtOnce = 4;
constexpr uint64_t kReadsAtOnce = 4;
constexpr uint64_t kPoolBytesPerPiece = uint64_t{16} << 20;
constexpr size_t kPiecesAtOnce = 32;
constexpr uint64_t kPieceBytesAtOnce = uint64_t{4} << 20;

// The units of `data` that hold something, as [begin, end) of bytes: holes stay holes.
std::vector<std::pair<size_t, size_t>> written_runs(const mem::BufChain& data) {
  std::vector<std::pair<size_t, size_t>> runs;
  for (size_t at = 0; at < data.size(); at += engine::kUnitBytes) {
    const size_t end = std::min<size_t>(data.size(), at + engine::kUnitBytes);
    if (mem::is_zero(data.slice(at, end - at))) continue;
    if (!runs.empty() && runs.back().second == at) {
      runs.back().second = end;
    } else {
      runs.emplace_back(at, end);
    }
  }
  return runs;
}

// Zero: none.
engine::ChunkId parent_of(const ListedChunk& chunk) {
  auto parent = control::VersionedChunk::of(chunk.id);
  if (!control::VersionedChunk::is(chunk.id) || chunk.parent == 0 || chunk.parent >= parent.version) return {};
  parent.version = chunk.parent;
  return parent.id();
}

bool is_earlier_version(engine::ChunkId other, engine::ChunkId chunk) {
  auto renumbered = control::VersionedChunk::of(other);
  renumbered.version = control::VersionedChunk::of(chunk).version;
  return control::VersionedChunk::is(chunk) && other < chunk && renumbered.id() == chunk;
}

// Returns none if the piece is unreadable, so that all of it counts as different.
Task<std::string> local_digests(const CopyTarget::Context* context, Group* copy, CopyTarget::Piece piece) {
  auto data = co_await copy->chunk_read(piece.chunk, piece.range.offset, piece.range.length, context->stopping,
                                        mem::Purpose::request);
  if (!data) co_return std::string();
  std::string digests = co_await unit_digests(&context->loop, *std::move(data));
  pad_with_zero_units(digests, piece.range.length);
  co_return digests;
}

// Of the nearest local versions of an absent chunk, returns the one that differs least from it. Zero: there is none.
Task<engine::ChunkId> most_similar_version(const CopyTarget::Context* context, Group* copy, ListedChunk chunk) {
  constexpr size_t kMaxEarlierVersions = 4;
  constexpr size_t kMaxVersions = 5;
  std::vector<engine::ChunkId> versions;
  auto all = co_await copy->shard().versions({.chunk = chunk.id, .group = copy->id()});
  std::reverse(all.begin(), std::ranges::lower_bound(all, chunk.id));
  for (const engine::ChunkId& id : all) {
    if (versions.size() < (id < chunk.id ? kMaxEarlierVersions : kMaxVersions) && copy->chunk_stat(id))
      versions.push_back(id);
  }
  if (versions.empty()) co_return engine::ChunkId{};
  if (versions.size() == 1 || !context->source.has_digests()) co_return versions.front();
  std::vector<uint32_t> differing_bytes(versions.size());
  for (uint32_t at = 0; at < chunk.size;) {
    const engine::Extent range{at, std::min(context->source.next_piece_bytes(), chunk.size - at)};
    const auto theirs = co_await context->source.digests(chunk.id, range, context->stopping);
    if (!theirs) break;  // Any choice is correct, because the clone is compared again.
    for (size_t i = 0; i < versions.size(); ++i) {
      const std::string ours = co_await local_digests(context, copy, {versions[i], range});
      for (const engine::Extent& part : differing_ranges(range, ours, *theirs)) differing_bytes[i] += part.length;
    }
    at = range.end();
  }
  co_return versions[std::ranges::min_element(differing_bytes) - differing_bytes.begin()];
}

}  // namespace

Result<engine::Index> CopySource::position() {
  TRY(const Group* source, group());
  return source->status().applied_index;
}

Task<Result<ChunkList>> CopySource::list(engine::ChunkId after, engine::Index since) {
  ChunkList list{.after = after, .until = after, .chunks = {}, .more = true};
  uint64_t to_copy = 0;
  const Time deadline = host_.loop().now() + kTimePerChunkList;
  // In growing steps, since a few large chunks end the list, and each id costs a walk past those of other groups.
  for (size_t step = kFirstListStep; list.chunks.size() < kListed;
       step = std::min(2 * step, kListed - list.chunks.size())) {
    CO_TRY(Group * source, group());
    CO_TRY(const auto ids, co_await source->copy_list(list.until, step, stopping_));
    for (const engine::ChunkId& id : ids) {
      if (to_copy >= kBytesPerList || (to_copy > 0 && host_.loop().now() > deadline)) co_return list;
      list.until = id;
      const auto stat = source->chunk_stat(id);
      if (!stat) continue;
      list.chunks.push_back({.id = id, .size = stat->size, .last_change = stat->last_change});
      if (stat->last_change <= since) continue;
      to_copy += stat->size;
      list.chunks.back().parent = co_await source->find_parent(id);
      CO_TRY(source, group());
    }
    if (ids.size() == step) continue;
    list.until = kLastChunk;
    list.more = false;
    break;
  }
  co_return list;
}

Task<Result<void>> CopySource::check_maps(ChunkList* list, engine::Index since, bool accepts_loss) {
  for (ListedChunk& chunk : list->chunks) {
    if (chunk.last_change <= since || chunk.size == 0) continue;
    CO_TRY(Group * source, group());
    chunk.is_lost = co_await source->has_corrupt_map(chunk.id);
  }
  const auto lost = std::ranges::find_if(list->chunks, &ListedChunk::is_lost);
  if (accepts_loss || lost == list->chunks.end()) co_return Result<void>{};
  co_return Error(Errc::corrupt, "chunk " + lost->id.to_string() +
                                     " is lost, because its map is corrupt. To name the objects, files and volumes: "
                                     "cairn check scrub; cairn check lost. To finish a drain without their lost "
                                     "chunks: cairn device remove DEVICE --lost");
}

Task<Result<void>> CopySource::watch_keys(size_t most_bytes) {
  CO_TRY(Group * source, group());
  co_await source->watch_keys(most_bytes);
  co_return Result<void>{};
}

Task<Result<kv::ScanResult>> CopySource::scan(std::string begin) {
  CO_TRY(Group * source, group());
  co_return co_await source->copy_keys({.begin = std::move(begin), .max_bytes = kCopyBatchBytes}, stopping_);
}

Task<Result<std::optional<std::vector<std::vector<kv::Mutation>>>>> CopySource::changed_keys() {
  using Batches = std::vector<std::vector<kv::Mutation>>;
  CO_TRY(Group * source, group());
  const auto keys = source->take_changed_keys();
  if (!keys) co_return std::optional<Batches>();
  Batches batches;
  size_t bytes = kCopyBatchBytes;
  for (const std::string& key : *keys) {
    CO_TRY(auto value, co_await source->copy_key(key, stopping_));
    const size_t size = key.size() + (value ? value->size() : 0) + sizeof(kv::MutationHeader);
    if (bytes + size > kCopyBatchBytes) {
      batches.emplace_back();
      bytes = 0;
    }
    bytes += size;
    batches.back().push_back({.key = key, .value = std::move(value)});
  }
  co_return std::optional(std::move(batches));
}

Task<Result<void>> CopySource::freeze() {
  CO_TRY(Group * source, group());
  co_await source->freeze();
  co_return Result<void>{};
}

void CopySource::thaw() {
  if (const auto source = group()) (*source)->thaw();
}

CopyTarget::CopyTarget(const Context& context, Group& copy)
    : context_(context),
      copy_(copy),
      filling_(context.loop, 1),
      reads_(context.loop, kReadsAtOnce),
      pieces_(context.loop,
              std::clamp<uint64_t>(context.pool.total_bytes() / kPoolBytesPerPiece, kReadsAtOnce, 3 * kReadsAtOnce)) {}

// Several chunks at a time, because a small one takes little but its turn at the journal. The versions of one chunk
// are copied in turn, because each may begin as a clone of another.
struct CopyTarget::Work {
  CopyTarget& target;
  std::vector<ListedChunk> chunks;
  uint64_t* progress_bytes;
  Event one_ended;
  std::set<engine::ChunkId> under_way{};
  size_t next = 0;
  uint64_t bytes = 0;
  Result<void> result{};

  static Task<void> run(Work* self) {
    while (self->next < self->chunks.size() && self->result) {
      const ListedChunk chunk = self->chunks[self->next++];
      self->under_way.insert(chunk.id);
      const auto comes_first = [&chunk](const engine::ChunkId& id) { return is_earlier_version(id, chunk.id); };
      while (std::ranges::any_of(self->under_way, comes_first)) {
        self->one_ended.reset();
        (void)co_await self->one_ended.wait();
      }
      Result<void> taken = co_await self->target.take_chunk(chunk);
      self->under_way.erase(chunk.id);
      self->one_ended.set();
      if (taken) {
        self->bytes += chunk.size;
        if (self->progress_bytes != nullptr) *self->progress_bytes += chunk.size;
      }
      if (!taken && self->result) self->result = std::move(taken);
    }
  }
};

Task<Result<uint64_t>> CopyTarget::take(const ChunkList& list, engine::Index since, uint64_t* progress_bytes) {
  CO_TRY(co_await delete_missing(list));
  std::vector<ListedChunk> chunks;
  for (const ListedChunk& chunk : list.chunks) {
    if (chunk.last_change > since || !copy_.chunk_stat(chunk.id)) chunks.push_back(chunk);
  }
  co_return co_await take_chunks(std::move(chunks), progress_bytes);
}

Task<Result<uint64_t>> CopyTarget::take_chunks(std::vector<ListedChunk> chunks, uint64_t* progress_bytes) {
  Work work{.target = *this, .chunks = std::move(chunks), .progress_bytes = progress_bytes, .one_ended{context_.loop}};
  Scope scope(context_.loop);
  for (size_t i = 0; i < std::min(kChunksAtOnce, work.chunks.size()); ++i) scope.spawn(&Work::run, &work);
  co_await scope.join();
  CO_TRY(std::move(work.result));
  co_return work.bytes;
}

struct CopyTarget::Pieces {
  CopyTarget& target;
  std::vector<Piece> pieces;
  Semaphore memory;
  size_t next = 0;
  uint64_t bytes = 0;
  Result<void> result{};
  size_t probes_to_skip = 0;

  // The change log does not tell a discard from a write, so digests probe large pieces for zeroes. A probe that finds
  // data makes the source read it twice, so the next few are skipped.
  Task<Result<uint64_t>> zero_or_fetch(Piece piece) {
    constexpr size_t kSkipsPerMiss = 3;
    const Context& context = target.context_;
    const bool may_probe = context.source.has_digests() && piece.range.length > engine::kUnitBytes;
    if (may_probe && probes_to_skip > 0) {
      --probes_to_skip;
    } else if (may_probe) {
      const auto theirs = co_await context.source.digests(piece.chunk, piece.range, context.stopping);
      if (theirs && *theirs == digests_of_zeroes(piece.range.length)) {
        probes_to_skip = 0;
        CO_TRY(co_await target.copy_.chunk_zero(piece.chunk, piece.range, context.stopping));
        co_return piece.range.length;
      }
      probes_to_skip += kSkipsPerMiss;
    }
    co_return co_await target.take_piece(piece);
  }

  static Task<void> run(Pieces* self) {
    while (self->next < self->pieces.size() && self->result) {
      const Piece piece = self->pieces[self->next++];
      (void)co_await self->memory.take(piece.range.length);
      auto taken = co_await self->zero_or_fetch(piece);
      self->memory.give(piece.range.length);
      self->bytes += taken.value_or(0);
      if (!taken && self->result) self->result = std::move(taken).error();
    }
  }
};

Task<Result<uint64_t>> CopyTarget::take_pieces(std::vector<Piece> pieces) {
  // Replies land in the pool's reserve, which the journal needs, too.
  const uint64_t memory = std::clamp<uint64_t>(context_.pool.total_bytes() / 32, kRangePieceBytes, kPieceBytesAtOnce);
  Pieces work{.target = *this, .pieces = std::move(pieces), .memory{context_.loop, memory}};
  Scope scope(context_.loop);
  for (size_t i = 0; i < std::min(kPiecesAtOnce, work.pieces.size()); ++i) scope.spawn(&Pieces::run, &work);
  co_await scope.join();
  CO_TRY(std::move(work.result));
  co_return work.bytes;
}

Task<Result<uint64_t>> CopyTarget::take_piece(Piece piece) {
  // Beside clients, many small reads at once would delay them as much as a large one.
  const bool takes_turn = context_.source.next_piece_bytes() < kRangePieceBytes;
  if (takes_turn) (void)co_await reads_.take(1);
  auto data = co_await context_.source.read(piece.chunk, piece.range.offset, piece.range.length, context_.stopping);
  if (takes_turn) reads_.give(1);
  // Deleted since: a later change says so.
  if (data.code() == Errc::not_found) co_return 0;
  if (!data) co_return std::move(data).error().with_context("reading chunk " + piece.chunk.to_string());
  const auto size = static_cast<uint32_t>(data->size());
  // write() leaves out the units that are all zeroes, where this copy may still have older bytes.
  auto runs = written_runs(*data);
  runs.emplace_back(size, size);
  size_t at = 0;
  for (const auto& [begin, end] : runs) {
    const engine::Extent zeroes{piece.range.offset + static_cast<uint32_t>(at), static_cast<uint32_t>(begin - at)};
    if (zeroes.length > 0) CO_TRY(co_await copy_.chunk_zero(piece.chunk, zeroes, context_.stopping));
    at = end;
  }
  CO_TRY(co_await write(piece.chunk, piece.range.offset, *std::move(data)));
  co_return size;
}

Task<Result<void>> CopyTarget::delete_missing(const ChunkList& list) {
  for (engine::ChunkId after = list.after;;) {
    CO_TRY(const auto ids, co_await copy_.chunk_list_until(after, list.until, kListed, context_.stopping));
    for (const engine::ChunkId& id : ids) {
      const bool listed = std::ranges::binary_search(list.chunks, id, {}, &ListedChunk::id);
      if (!listed) CO_TRY(co_await copy_.chunk_delete(id, context_.stopping));
    }
    if (ids.size() < kListed) co_return Result<void>{};
    after = ids.back();
  }
}

Task<Result<void>> CopyTarget::take_chunk(ListedChunk chunk) {
  if (chunk.is_lost) co_return co_await copy_.store_lost_chunk(chunk.id, chunk.size, context_.stopping);
  CO_TRY(const bool is_there, co_await begin_chunk(chunk));
  Result<void> taken = co_await copy_pieces(chunk, is_there);
  // Deleted since it was listed: the next round will see that.
  if (taken.code() == Errc::not_found) co_return Result<void>{};
  CO_TRY(std::move(taken));
  // A chunk may end in a hole, which takes nothing but says how long it is.
  const auto copied = copy_.chunk_stat(chunk.id);
  // One without bytes still hides what an earlier layer of its volume has.
  if (!copied && chunk.size == 0)
    co_return co_await copy_.chunk_clone({}, chunk.id, Group::CloneTo::any, context_.stopping);
  const uint32_t end = copied ? copied->size : 0;
  if (end >= chunk.size) co_return Result<void>{};
  co_return co_await copy_.chunk_zero(chunk.id, {end, chunk.size - end}, context_.stopping);
}

// The pieces in flight are neighbours, so that neither disk seeks between them.
Task<Result<void>> CopyTarget::copy_pieces(ListedChunk chunk, bool is_there) {
  // The versions of a thin volume's chunks consist mostly of holes.
  CO_TRY(uint64_t units, co_await context_.source.units(chunk.id, context_.stopping));
  if (is_there && units != UINT64_MAX) units |= co_await copy_.shard().mapped_units(chunk.id);
  Result<void> result;
  Scope scope(context_.loop);
  (void)co_await filling_.take(1);
  for (uint32_t at = 0, length = 0; at < chunk.size && result; at += length) {
    const uint64_t rest = units >> (at / engine::kUnitBytes);
    length = std::countr_zero(rest) * engine::kUnitBytes;
    if (length > 0) continue;
    (void)co_await pieces_.take(1);
    if (!is_there) (void)co_await reads_.take(1);
    length =
        std::min({context_.source.next_piece_bytes(), chunk.size - at, std::countr_one(rest) * engine::kUnitBytes});
    scope.spawn(&CopyTarget::copy_piece, this, Piece{chunk.id, {at, length}}, is_there, &result);
  }
  filling_.give(1);
  co_await scope.join();
  co_return result;
}

Task<void> CopyTarget::copy_piece(Piece piece, bool is_there, Result<void>* result) {
  Result<void> done;
  if (is_there && context_.source.has_digests()) {
    done = co_await take_what_differs(piece);
  } else {
    auto data = co_await context_.source.read(piece.chunk, piece.range.offset, piece.range.length, context_.stopping);
    if (!is_there) reads_.give(1);
    if (data) {
      const auto store = is_there ? &CopyTarget::write_what_differs : &CopyTarget::write;
      done = co_await (this->*store)(piece.chunk, piece.range.offset, *std::move(data));
    } else {
      done = std::move(data).error().with_context("reading chunk " + piece.chunk.to_string());
    }
  }
  if (*result) *result = std::move(done);
  pieces_.give(1);
}

// Without this, snapshots and copies would share nothing any more after a move, and a device might not hold them. A
// chunk can't be made shorter.
Task<Result<bool>> CopyTarget::begin_chunk(ListedChunk chunk) {
  // A chunk with a corrupt map can't be updated or cloned.
  if (co_await copy_.has_corrupt_map(chunk.id)) CO_TRY(co_await copy_.chunk_delete(chunk.id, context_.stopping));
  if (const auto left = copy_.chunk_stat(chunk.id)) {
    // By an earlier round: others may be clones of it by now. One that has a parent follows that.
    if (control::VersionedChunk::is(chunk.id) && chunk.parent == 0 && left->size <= chunk.size) co_return true;
    if (context_.source.has_digests() && left->size <= chunk.size) {
      if (co_await copy_.find_parent(chunk.id) == chunk.parent) co_return true;
    }
    CO_TRY(co_await context_.source.before_replacing(chunk.id));
    CO_TRY(co_await copy_.chunk_delete(chunk.id, context_.stopping));
  }
  engine::ChunkId parent = parent_of(chunk);
  // The source may name a sibling that only a later batch of changes creates here.
  if (!parent.is_zero() && !copy_.chunk_stat(parent)) parent = co_await most_similar_version(&context_, &copy_, chunk);
  // The source names only earlier versions, but a range clone can also come from a later one.
  if (parent.is_zero() && chunk.size > 0 && context_.source.has_digests() && control::VersionedChunk::is(chunk.id)) {
    const uint32_t version = control::VersionedChunk::of(chunk.id).version;
    const auto later =
        co_await copy_.shard().versions({.chunk = chunk.id, .group = copy_.id(), .after = version, .limit = 1});
    if (!later.empty()) parent = later.front();
  }
  const auto stat = copy_.chunk_stat(parent);
  if (!stat || co_await copy_.has_corrupt_map(parent)) co_return false;
  if (stat->size <= chunk.size) {
    CO_TRY(co_await copy_.chunk_clone(parent, chunk.id, Group::CloneTo::any, context_.stopping));
    co_return true;
  }
  const uint32_t whole_units = chunk.size / engine::kUnitBytes * engine::kUnitBytes;
  if (whole_units == 0) co_return false;
  CO_TRY(co_await copy_.chunk_clone_range(parent, {0, whole_units}, chunk.id, 0, context_.stopping));
  co_return true;
}

Task<Result<void>> CopyTarget::take_what_differs(Piece piece) {
  auto theirs = co_await context_.source.digests(piece.chunk, piece.range, context_.stopping);
  if (!theirs) co_return std::move(theirs).error().with_context("reading chunk " + piece.chunk.to_string());
  const std::string ours = co_await local_digests(&context_, &copy_, piece);
  const std::vector<engine::Extent> differing = differing_ranges(piece.range, ours, *theirs);
  if (differing.empty()) co_return Result<void>{};
  const std::vector<engine::ChunkId> candidates = co_await sharing_candidates(&copy_, piece.chunk);
  for (const engine::Extent& range : differing) {
    const Piece part{piece.chunk, range};
    std::string digests = digests_from(*theirs, range.offset - piece.range.offset);
    CO_TRY(const auto missing, co_await share_units(&context_, &copy_, candidates, part, std::move(digests)));
    for (const engine::Extent& rest : missing) CO_TRY(co_await take_piece({piece.chunk, rest}));
  }
  co_return Result<void>{};
}

Task<Result<void>> CopyTarget::write_what_differs(engine::ChunkId chunk, uint32_t offset, mem::BufChain data) {
  const std::vector<engine::ChunkId> candidates = co_await sharing_candidates(&copy_, chunk);
  for (size_t at = 0; at < data.size(); at += engine::kUnitBytes) {
    const size_t length = std::min<size_t>(engine::kUnitBytes, data.size() - at);
    const uint32_t position = offset + static_cast<uint32_t>(at);
    mem::BufChain unit = data.slice(at, length);
    auto here = co_await copy_.chunk_read(chunk, position, static_cast<uint32_t>(length), context_.stopping,
                                          mem::Purpose::request);
    if (!here && here.code() != Errc::corrupt) co_return std::move(here).error();
    if (here && here->size() == length && !mem::first_difference(unit, *here)) continue;
    if (here) here->clear();  // The candidates are read into the same pool.
    const Piece piece{chunk, {position, static_cast<uint32_t>(length)}};
    if (mem::is_zero(unit)) {
      CO_TRY(co_await copy_.chunk_zero(chunk, piece.range, context_.stopping));
      continue;
    }
    if (!candidates.empty()) {
      std::string digest = co_await unit_digests(&context_.loop, data.slice(at, length));
      CO_TRY(const auto missing, co_await share_units(&context_, &copy_, candidates, piece, std::move(digest)));
      if (missing.empty()) continue;
    }
    CO_TRY(co_await write(chunk, position, std::move(unit)));
  }
  co_return Result<void>{};
}

Task<Result<void>> CopyTarget::write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data) {
  for (const auto& [begin, end] : written_runs(data)) {
    mem::BufChain run = data.slice(begin, end - begin);
    // The engine fills up the last page in its block, and that one belongs to the source's cache.
    if (const size_t tail = run.size() % engine::kPageBytes; tail > 0) {
      mem::Pool& pool = context_.pool;
      CO_TRY(auto page, co_await pool.alloc(engine::kPageBytes, mem::Purpose::internal, context_.stopping));
      page.truncate(tail);
      const mem::BufChain rest = run.slice(run.size() - tail, tail);
      ASSERT(rest.slices().size() == 1);
      mem::copy_payload(pool.copied(), page.writable_bytes(), rest.slices().front().bytes());
      run = run.slice(0, run.size() - tail);
      run.append(std::move(page));
    }
    CO_TRY(co_await copy_.chunk_write(chunk, offset + static_cast<uint32_t>(begin), std::move(run), context_.stopping));
  }
  co_return Result<void>{};
}

Task<Result<void>> CopyTarget::put(std::vector<kv::Mutation> mutations) {
  if (mutations.empty()) co_return Result<void>{};
  // A batch with deletes may be what frees a full replica.
  if (std::ranges::all_of(mutations, [](const kv::Mutation& one) { return one.value.has_value(); })) {
    CO_TRY(copy_.room_for_keys());
  }
  co_return co_await copy_.kv_batch({.conditions = {}, .mutations = std::move(mutations)}, mem::Purpose::internal,
                                    context_.stopping);
}

}  // namespace cairn::replica
