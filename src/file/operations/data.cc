// The leader's part in reads and writes: which chunk a gateway uses, and what the file has afterwards.
// docs/design/files.md has the protocol.
#include <algorithm>
#include <bit>
#include <utility>

#include "control/placement.h"
#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

using engine::kChunkBytes;
using engine::kUnitBytes;
static_assert(kChunkBytes / kUnitBytes == 64, "Mapping::units has a bit for each");

// A copy that has not been installed by then is deleted.
constexpr Duration kCopyTime = seconds(30);
// A reserved chunk is used only if it has this long left: for the write, and for the request that ends it.
constexpr Duration kReservedTimeLeft = kChunkWriteTime * 2;
static_assert(kReservedTimeLeft < kCopyTime);
// A write waits this long for an earlier one to the same bytes. Then that one's gateway is taken for dead.
constexpr Duration kOverlapWait = seconds(1);
constexpr uint64_t kMappingsOfHoleSeek = 256;
// Few, because a scan of the store goes on from there (leader/holes.h).
constexpr uint64_t kMappingsOfDataSeek = 4;

// A range within one chunk.
struct Span {
  uint64_t index = 0;
  uint32_t begin = 0;
  uint32_t end = 0;

  uint64_t units_touched() const { return units(begin / kUnitBytes, (end + kUnitBytes - 1) / kUnitBytes); }
  uint64_t units_covered() const { return units((begin + kUnitBytes - 1) / kUnitBytes, end / kUnitBytes); }
  static uint64_t units(uint32_t first, uint32_t behind) {
    return first >= behind ? 0 : UINT64_MAX >> (64 - (behind - first)) << first;
  }
};

FsResult<Span> span_of(const ChunkWrite& write) {
  if (write.offset > kMaxFileBytes - write.length) return Status::file_too_large;
  const auto begin = static_cast<uint32_t>(write.offset % kChunkBytes);
  if (write.length == 0 || write.length > kChunkBytes - begin) return Status::invalid;
  return Span{write.offset / kChunkBytes, begin, begin + write.length};
}

// Before an absent mapping is taken for a hole.
FsResult<void> require_no_lost_mappings(Transaction& transaction, const File& file) {
  if (!transaction.follows_loss()) return {};
  TRY(const auto lost, transaction.find<Job>(keys::numbered(keys::kLostMappings, file.node.inode), file.node.snapshot));
  if (lost) return Status::io_error;
  return {};
}

FsResult<std::optional<Mapping>> find_mapping(Transaction& transaction, const File& file, uint64_t index) {
  if (index >= std::min(file.inode.chunks, file.inode.cut)) return std::optional<Mapping>();
  auto mapping = transaction.find<Mapping>(keys::mapping(file.node.inode, index), file.node.snapshot);
  if (mapping && !*mapping) TRY(require_no_lost_mappings(transaction, file));
  return mapping;
}

bool needs_copy(const Transaction& transaction, const Mapping& mapping) {
  return mapping.is_inline() || mapping.writable_in != transaction.incarnation() ||
         mapping.born <= transaction.settings().newest_snapshot();
}

// The low 32 bits of the number are the chunk's, and the others continue the family.
Id128 new_chunk_id(Transaction& transaction) {
  const uint64_t number = transaction.take_number();
  return control::VersionedChunk{.tag = control::VersionedChunk::tag_of(transaction.pool),
                                 .family = transaction.header.chunk_family + (number >> 32),
                                 .version = 1,
                                 .number = static_cast<uint32_t>(number)}
      .id();
}

// In the group of its source, so that the two can share their data.
Id128 new_version_of(Transaction& transaction, Id128 source) {
  auto id = control::VersionedChunk::of(source);
  uint32_t& next = transaction.header.next_version;
  id.version = std::exchange(next, next == UINT32_MAX ? 2 : next + 1);
  return id.id();
}

// Each new chunk reserves one more, so the reserve grows to the number that is needed between two commits.
void reserve_next_chunk(Transaction& transaction) {
  if (transaction.may_reserve_chunk())
    transaction.reserve_chunk({new_chunk_id(transaction), transaction.now + kCopyTime.ns});
}

// Replaces a hole, or a chunk without data.
FsResult<Mapping> map_new_chunk(Transaction& transaction, File& file, uint64_t index, uint64_t map_epoch) {
  TRY(transaction.grow(Transaction::Growth::metadata));
  TRY(drop_mapping(transaction, file, index));
  TRY(const auto reserved, transaction.take_reserved_chunk(transaction.now + kReservedTimeLeft.ns));
  if (reserved) {
    // If the mapping is lost, the chunk is still in this record, and the write starts over.
    transaction.erase(keys::scheduled(keys::kCopy, reserved->due, reserved->id));
    transaction.defer();
  } else if (transaction.may_reserve_chunk()) {
    transaction.wake_worker();  // It keeps running for as long as there is a record of a copy.
  }
  Mapping mapping{.chunk = reserved ? reserved->id : new_chunk_id(transaction),
                  .born = transaction.header.epoch,
                  .since = map_epoch,
                  .stamp = transaction.take_number(),
                  .writable_in = transaction.incarnation()};
  reserve_next_chunk(transaction);
  save_mapping(transaction, file, index, mapping, 0);
  save(transaction, file);
  return mapping;
}

// The destination for a copy of the mapping's data.
FsResult<ReservedChunk> chunk_for_copy(Transaction& transaction, const Mapping& mapping) {
  if (mapping.is_inline()) {
    TRY(const auto reserved, transaction.take_reserved_chunk(transaction.now + kReservedTimeLeft.ns));
    if (reserved) return *reserved;
  }
  const ReservedChunk chunk{
      mapping.is_inline() ? new_chunk_id(transaction) : new_version_of(transaction, mapping.chunk),
      transaction.now + kCopyTime.ns};
  transaction.put(keys::scheduled(keys::kCopy, chunk.due, chunk.id), Job());
  transaction.wake_worker();
  return chunk;
}

// `written`: what the copy has in addition to the old mapping's data.
void install_copy(Transaction& transaction, File& file, const Mapping& old, const ChunkPlan& plan, Span written) {
  retire_chunk(transaction, file, old);
  if (old.is_inline()) reserve_next_chunk(transaction);
  const Mapping mapping{.chunk = plan.id,
                        .length = std::max(old.length, written.end),
                        .units = (old.is_inline() ? 1 : old.units) | written.units_touched(),
                        .born = transaction.header.epoch,
                        .since = plan.since,
                        .stamp = transaction.take_number(),
                        .writable_in = transaction.incarnation()};
  save_mapping(transaction, file, written.index, mapping, old.allocated());
}

// Writes in flight are counted when they end, so they may exceed the quota by their size.
FsResult<void> check_quota(const Transaction& transaction, uint64_t more_bytes) {
  const uint64_t quota = transaction.settings().config.quota_bytes;
  if (quota != 0 && more_bytes > 0 && transaction.header.bytes + more_bytes > quota) return Status::quota_exceeded;
  return {};
}

void finish_write(const Call& call, File& file, const ChunkWrite& write) {
  Attributes& attributes = file.attributes();
  if (!write.punches_hole) attributes.size = std::max(attributes.size, write.offset + write.length);
  note_modification(call.transaction, file, call.request.caller);
  save(call.transaction, file);
  call.reply.file.after = attributes;
}

FsResult<void> write_inline(Transaction& transaction, File& file, Mapping mapping, const op::BeginWrite& operation,
                            Span span) {
  const uint64_t before = mapping.allocated();
  if (operation.write.punches_hole) {
    const size_t length = std::min(span.end, mapping.length) - span.begin;
    mapping.data.replace(span.begin, length, length, '\0');
  } else {
    if (operation.data.size() != operation.write.length) return Status::invalid;
    mapping.length = std::max(mapping.length, span.end);
    mapping.data.resize(mapping.length);
    mapping.data.replace(span.begin, operation.data.size(), operation.data);
    TRY(check_quota(transaction, mapping.allocated() - before));
    TRY(transaction.grow(Transaction::Growth::data));
  }
  mapping.stamp = transaction.take_number();
  save_mapping(transaction, file, 0, mapping, before);
  return {};
}

FsResult<void> plan_copy(const Call& call, const File& file, Mapping& mapping, const op::BeginWrite& operation) {
  Transaction& transaction = call.transaction;
  TRY(transaction.grow(Transaction::Growth::metadata));
  TRY(const ReservedChunk copy, chunk_for_copy(transaction, mapping));
  call.reply.chunk = {.step = ChunkPlan::Step::copy,
                      .id = copy.id,
                      .length = mapping.length,
                      .since = operation.map_epoch,
                      .source = mapping.chunk,
                      .stamp = mapping.stamp,
                      .due = copy.due};
  // It must stay unchanged even if its snapshot is removed meanwhile.
  if (!mapping.is_inline()) TRY(freeze_chunk(transaction, file.node.inode, operation.write.offset, mapping.chunk));
  call.reply.data = std::move(mapping.data);
  return {};
}

// True: that was all, and no chunk has to be written.
FsResult<bool> write_in_metadata(Transaction& transaction, File& file, const std::optional<Mapping>& mapping,
                                 const op::BeginWrite& operation, Span span) {
  if (operation.write.punches_hole) {
    if (!mapping || span.begin >= mapping->length) return true;
    if (span.begin == 0 && span.end >= mapping->length) {
      TRY(drop_mapping(transaction, file, span.index));
      return true;
    }
    if (!mapping->is_inline()) return false;
  } else if (span.index != 0 || span.end > kInlineBytes || (mapping && !mapping->is_inline())) {
    return false;
  }
  TRY(write_inline(transaction, file, mapping.value_or(Mapping()), operation, span));
  return true;
}

// The first byte from `begin` on that is in a hole, or that is not.
std::optional<uint32_t> seek_in(const std::optional<Mapping>& mapping, uint32_t begin, bool hole) {
  const uint64_t units = !mapping ? 0 : mapping->is_inline() ? 1 : mapping->units;
  const auto unit =
      static_cast<uint32_t>(std::countr_zero((hole ? ~units : units) & Span::units(begin / kUnitBytes, 64)));
  return unit == 64 ? std::nullopt : std::optional(std::max(begin, unit * kUnitBytes));
}

}  // namespace

FsResult<void> perform(const Call& call, const op::BeginRead& operation) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(require_data_access(file, call.request.caller, kMayRead));
  TRY(require_not_denied(call, file.node, kMayRead));
  call.reply.file.after = file.attributes();
  if (operation.offset >= file.attributes().size) return {};
  TRY(const auto mapping, find_mapping(call.transaction, file, operation.offset / kChunkBytes));
  const uint64_t begin = operation.offset % kChunkBytes;
  if (!mapping || begin >= mapping->length) return {};
  if (mapping->is_inline()) {
    call.reply.data = mapping->data.substr(std::min<size_t>(begin, mapping->data.size()), operation.length);
  } else {
    call.reply.chunk = {.step = ChunkPlan::Step::access, .id = mapping->chunk, .length = mapping->length};
  }
  return {};
}

FsResult<void> perform(const Call& call, const op::BeginWrite& operation) {
  Transaction& transaction = call.transaction;
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(require_data_access(file, call.request.caller, kMayWrite));
  TRY(require_not_denied(call, file.node, kMayWrite));
  TRY(const Span span, span_of(operation.write));
  if (span.index >= file.inode.cut && !operation.write.punches_hole) return Status::try_again;
  TRY(auto mapping, find_mapping(transaction, file, span.index));
  call.reply.file.before = file.attributes();
  TRY(const bool done, write_in_metadata(transaction, file, mapping, operation, span));
  if (done) {
    if (operation.write.punches_hole && !mapping) {
      call.reply.more_entries = span.index + 1 < std::min(file.inode.chunks, file.inode.cut);
      call.reply.offset = call.reply.more_entries ? (span.index + 1) * kChunkBytes : kMaxFileBytes;
    }
    finish_write(call, file, operation.write);
    return {};
  }
  if (!operation.write.punches_hole) {
    const uint64_t new_units = span.units_touched() & ~(mapping ? mapping->units : 0);
    TRY(check_quota(transaction, static_cast<uint64_t>(std::popcount(new_units)) * kUnitBytes));
  }
  Activity& activity = transaction.activity();
  bool copies = mapping && needs_copy(transaction, *mapping);
  if (mapping && !copies) {
    const std::optional<Duration> overlap = activity.age_of_overlap(file.node.inode, operation.write, mapping->chunk);
    if (overlap && *overlap < kOverlapWait) return Status::try_again;
    copies = overlap.has_value();
  }
  if (copies && mapping->length > 0) return plan_copy(call, file, *mapping, operation);
  if (copies || !mapping) {
    TRY(mapping, map_new_chunk(transaction, file, span.index, operation.map_epoch));
  }
  activity.begin_write(file.node.inode, operation.write, mapping->chunk, transaction.header.epoch);
  call.reply.chunk = {
      .step = ChunkPlan::Step::access, .id = mapping->chunk, .length = mapping->length, .since = mapping->since};
  return {};
}

FsResult<void> plan_trim(const Call& call, uint64_t offset, Id128 chunk, uint64_t map_epoch) {
  if (call.transaction.header.destroyed) return Status::stale;
  const FsResult<File> file = load_file(call.transaction, call.request.node, call.request.caller);
  if (file.status() == Status::stale) return {};
  if (!file) return file.error();
  const uint64_t index = offset / kChunkBytes;
  TRY(auto mapping, call.transaction.find<Mapping>(keys::mapping(file->node.inode, index)));
  if (!mapping || mapping->chunk != chunk || index >= file->inode.cut) return {};
  return plan_copy(call, *file, *mapping, {{.offset = offset}, map_epoch});
}

// Whether it is installed or not, the gateway begins its write again.
FsResult<void> perform(const Call& call, const op::InstallChunk& operation) {
  Transaction& transaction = call.transaction;
  const ChunkPlan& plan = operation.plan;
  const uint64_t index = operation.offset / kChunkBytes;
  std::string copy_key = keys::scheduled(keys::kCopy, plan.due, plan.id);
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(const auto copy, transaction.find<Job>(copy_key));
  TRY(const auto old, find_mapping(transaction, file, index));
  if (!copy) return {};
  transaction.erase(std::move(copy_key));
  if (!old || old->stamp != plan.stamp) {
    transaction.put(keys::scheduled(keys::kGarbage, transaction.now, plan.id), Job());
    transaction.wake_worker();
    return {};
  }
  install_copy(transaction, file, *old, plan, {.index = index});
  save(transaction, file);
  return {};
}

// The worker deletes a refused copy when it is due.
FsResult<void> perform(const Call& call, const op::InstallWrite& operation) {
  Transaction& transaction = call.transaction;
  const ChunkPlan& plan = operation.plan;
  std::string copy_key = keys::scheduled(keys::kCopy, plan.due, plan.id);
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(const Span span, span_of(operation.write));
  TRY(const auto copy, transaction.find<Job>(copy_key));
  TRY(const auto old, find_mapping(transaction, file, span.index));
  if (!copy || !old || old->stamp != plan.stamp) return Status::try_again;
  if (operation.appends && operation.write.offset != file.attributes().size) return Status::try_again;
  call.reply.file.before = file.attributes();
  transaction.erase(std::move(copy_key));
  install_copy(transaction, file, *old, plan, span);
  finish_write(call, file, operation.write);
  return {};
}

FsResult<void> perform(const Call& call, const op::EndWrite& operation) {
  using Outcome = op::EndWrite::Outcome;
  Transaction& transaction = call.transaction;
  const ChunkWrite& write = operation.write;
  Activity& activity = transaction.activity();
  if (operation.outcome == Outcome::unknown)
    return freeze_chunk(transaction, call.request.node.inode, write.offset, operation.chunk);
  transaction.end_write(call.request.node.inode, write);
  if (operation.outcome == Outcome::refused) return {};
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(const Span span, span_of(write));
  TRY(auto mapping, find_mapping(transaction, file, span.index));
  if (!mapping || mapping->chunk != operation.chunk || needs_copy(transaction, *mapping)) return Status::try_again;
  // A late copy of a request that has failed: others may have written these bytes since.
  if (!activity.is_in_flight(file.node.inode, write)) return Status::try_again;

  const uint64_t allocated = mapping->allocated();
  const Attributes before = file.attributes();
  call.reply.file.before = before;
  const uint64_t units =
      write.punches_hole ? mapping->units & ~span.units_covered() : mapping->units | span.units_touched();
  const uint32_t length = write.punches_hole ? mapping->length : std::max(mapping->length, span.end);
  const bool changes_mapping = units != mapping->units || length != mapping->length;
  if (changes_mapping) {
    mapping->units = units;
    mapping->length = length;
    save_mapping(transaction, file, span.index, *mapping, allocated);
  }
  // The next leader must know that a punch is complete, or a late copy of it would clear newer data.
  const bool may_defer = !write.punches_hole && (!changes_mapping || call.request.stability == Stability::unstable);
  // The mark would make the next leader advance the times of a restored file.
  if (may_defer && !is_staged_name(transaction.settings().config.name)) {
    // Once the inode says that its times may be lost, they can be stored later.
    const bool marked = std::exchange(file.inode.writer, transaction.incarnation()) == transaction.incarnation();
    activity.note_overwrite(file.node.inode);
    // COMMIT removes the mark, and a client sends none after FILE_SYNC.
    call.reply.durability.unstable = changes_mapping;
    if (marked && (before.mode & (kSetUid | kSetGid)) == 0)
      changes_mapping ? transaction.defer_unstable(file.node.inode) : transaction.defer();
  }
  finish_write(call, file, write);
  return {};
}

FsResult<void> perform(const Call& call, const op::Seek& operation) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(require_data_access(file, call.request.caller, kMayRead));
  call.reply.file.after = file.attributes();
  const uint64_t size = file.attributes().size;
  const uint64_t mapped_bytes = std::min(size, std::min(file.inode.chunks, file.inode.cut) * kChunkBytes);
  uint64_t offset = operation.offset;
  FsResult<void> loaded;
  const uint64_t most = operation.hole ? kMappingsOfHoleSeek : kMappingsOfDataSeek;
  for (uint64_t count = 0; offset < mapped_bytes && count < most; ++count) {
    const uint64_t index = offset / kChunkBytes;
    const auto mapping = find_mapping(call.transaction, file, index);
    // It goes on after a miss, so that all mappings are loaded at once.
    if (!mapping) loaded = mapping.error();
    const auto found = loaded ? seek_in(*mapping, offset % kChunkBytes, operation.hole) : std::nullopt;
    if (found) {
      call.reply.offset = std::min(size, index * kChunkBytes + *found);
      return {};
    }
    offset = (index + 1) * kChunkBytes;
  }
  call.reply.more_entries = offset < mapped_bytes;
  call.reply.offset = call.reply.more_entries || operation.hole ? std::min(offset, size) : size;
  if (loaded && call.reply.more_entries && !operation.hole) return require_no_lost_mappings(call.transaction, file);
  return loaded;
}

FsResult<void> perform(const Call& call, const op::BeginClone& operation) {
  Transaction& transaction = call.transaction;
  const Caller& caller = call.request.caller;
  TRY(const File file, load_to_change(transaction, call.request.node, caller));
  TRY(require_data_access(file, caller, kMayWrite));
  TRY(require_not_denied(call, file.node, kMayWrite));
  TRY(const File source, load_file(transaction, operation.source, caller));
  TRY(require_data_access(source, caller, kMayRead));
  TRY(require_not_denied(call, source.node, kMayRead));
  TRY(const auto mapping, find_mapping(transaction, source, operation.source_offset / kChunkBytes));
  if (!mapping || mapping->is_inline() || mapping->length == 0) return {};
  call.reply.offset = source.attributes().size;
  TRY(transaction.grow(Transaction::Growth::metadata));
  ChunkPlan& plan = call.reply.chunk;
  plan = {.step = ChunkPlan::Step::copy,
          .id = new_version_of(transaction, mapping->chunk),
          .length = mapping->length,
          .since = operation.map_epoch,
          .source = mapping->chunk,
          .due = transaction.now + kCopyTime.ns,
          .units = mapping->units};
  transaction.put(keys::scheduled(keys::kCopy, plan.due, plan.id), Job());
  transaction.wake_worker();
  return {};
}

FsResult<void> perform(const Call& call, const op::InstallClone& operation) {
  Transaction& transaction = call.transaction;
  const ChunkPlan& plan = operation.plan;
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(const Span span, span_of(operation.range));
  if (span.index >= file.inode.cut) return Status::try_again;
  std::string copy_key = keys::scheduled(keys::kCopy, plan.due, plan.id);
  TRY(const auto copy, transaction.find<Job>(copy_key));
  TRY(const auto old, find_mapping(transaction, file, span.index));
  // The copy has been given up, or one of the files has grown beyond the range.
  if (!copy || span.begin != 0 || plan.length > span.end || (old && old->length > span.end)) return Status::changed;
  const Mapping mapping{.chunk = plan.id,
                        .length = plan.length,
                        .units = plan.units,
                        .born = transaction.header.epoch,
                        .since = plan.since,
                        .stamp = transaction.take_number(),
                        .writable_in = transaction.incarnation()};
  TRY(check_quota(transaction, mapping.allocated() - std::min(mapping.allocated(), old ? old->allocated() : 0)));
  transaction.erase(std::move(copy_key));
  TRY(drop_mapping(transaction, file, span.index));
  save_mapping(transaction, file, span.index, mapping, 0);
  finish_write(call, file, operation.range);
  return {};
}

}  // namespace cairn::file
