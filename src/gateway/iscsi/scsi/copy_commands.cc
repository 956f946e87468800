// EXTENDED COPY (LID1) between logical units of one target (SPC-4 sections 5.17.6 and 6.4), as ESXi and Windows use it
// to clone. Only what they send is taken: identification descriptors, and block to block segments.
// When it is a clone, and when data moves: docs/design/volumes.md.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "gateway/iscsi/scsi/command.h"
#include "gateway/iscsi/scsi/naa.h"
#include "mem/compare.h"

namespace cairn::scsi {
namespace {

constexpr size_t kHeaderBytes = 16;
constexpr size_t kTargetBytes = 32;
constexpr size_t kSegmentBytes = 28;
constexpr uint8_t kIdentification = 0xe4;
constexpr uint8_t kBlockToBlock = 0x02;
constexpr uint16_t kMaxTargets = 16;
constexpr uint16_t kMaxSegments = 64;
constexpr uint32_t kMaxListBytes = kMaxTargets * kTargetBytes + kMaxSegments * kSegmentBytes;
constexpr uint32_t kMaxSegmentBytes = 65'535U * 512;  // the field's limit in blocks
constexpr uint32_t kMaxPiece = 1024 * 1024;
constexpr size_t kGrain = 64 * 1024;  // of holes: a smaller one saves no space

using Unit = std::shared_ptr<block::Volume>;

struct Segment {
  uint16_t source;
  uint16_t destination;
  uint16_t blocks;
  uint64_t from;
  uint64_t to;
};

struct CopyList {
  std::vector<Unit> targets{};  // null: not one of ours
  std::vector<Segment> segments{};
};

std::vector<Id128> volumes_of(const CopyList& list) {
  std::vector<Id128> volumes;
  for (const Unit& unit : list.targets) {
    if (unit != nullptr) volumes.push_back(unit->info().id);
  }
  return volumes;
}

// By the NAA name of a unit's device identification page, which is what initiators take.
Unit find_unit(const Call& call, std::span<const uint8_t> descriptor) {
  const uint8_t type = descriptor[5] & 0x0f;
  const size_t length = descriptor[7];
  if (type != 3 || length != 16) return nullptr;
  for (const auto& [number, volume] : call.nexus.target().volumes) {
    if (std::ranges::equal(naa_of(volume->info().id), descriptor.subspan(8, 16))) return volume;
  }
  return nullptr;
}

std::optional<Sense> parse(const Call& call, std::span<const uint8_t> list, CopyList& out) {
  if (list.size() < kHeaderBytes) return kParameterListLength;
  const size_t target_bytes = load_be<2>(list, 2);
  const size_t segment_bytes = load_be<4>(list, 8);
  const size_t inline_bytes = load_be<4>(list, 12);
  if (target_bytes + segment_bytes > kMaxListBytes) return kParameterListLength;
  if (inline_bytes != 0) return kInvalidParameter;
  if (kHeaderBytes + target_bytes + segment_bytes > list.size()) return kParameterListLength;
  if (target_bytes / kTargetBytes > kMaxTargets) return kTooManyTargets;
  const auto targets = list.subspan(kHeaderBytes, target_bytes);
  for (size_t at = 0; at + kTargetBytes <= targets.size(); at += kTargetBytes) {
    if (targets[at] != kIdentification) return kUnsupportedTarget;
    out.targets.push_back(find_unit(call, targets.subspan(at, kTargetBytes)));
  }
  const auto segments = list.subspan(kHeaderBytes + target_bytes, segment_bytes);
  if (segments.size() / kSegmentBytes > kMaxSegments) return kTooManySegments;
  for (size_t at = 0; at < segments.size(); at += kSegmentBytes) {
    if (segments[at] != kBlockToBlock) return kUnsupportedSegment;
    if (at + kSegmentBytes > segments.size()) return kParameterListLength;
    const auto one = segments.subspan(at, kSegmentBytes);
    out.segments.push_back({.source = load_be<2>(one, 4),
                            .destination = load_be<2>(one, 6),
                            .blocks = load_be<2>(one, 10),
                            .from = load_be<8>(one, 12),
                            .to = load_be<8>(one, 20)});
  }
  return std::nullopt;
}

bool fits(const Unit& unit, uint64_t lba, uint64_t blocks) {
  const uint64_t all = unit->info().blocks();
  return lba <= all && blocks <= all - lba;
}

std::optional<Sense> check(const CopyList& list, const Segment& segment) {
  if (segment.source >= list.targets.size() || segment.destination >= list.targets.size())
    return kCopyTargetUnreachable;
  const Unit& source = list.targets[segment.source];
  const Unit& destination = list.targets[segment.destination];
  if (source == nullptr || destination == nullptr) return kCopyTargetUnreachable;
  if (source->info().block_bytes != destination->info().block_bytes) return kCopyFailed;
  if (!fits(source, segment.from, segment.blocks) || !fits(destination, segment.to, segment.blocks)) return kCopyFailed;
  if (destination->info().read_only) return kCopyFailed;
  return std::nullopt;
}

// By reference: what was read is written from the same memory. What is all zeroes takes no space.
Task<Result<void>> write_sparsely(Call& call, const Unit& unit, uint64_t offset, mem::BufChain data) {
  const auto grain_at = [&](size_t at) {
    return data.slice(at, std::min(data.size() - at, kGrain - (offset + at) % kGrain));
  };
  for (size_t begin = 0, end = 0; begin < data.size(); begin = end) {
    const bool hole = mem::is_zero(grain_at(begin));
    do {
      end += grain_at(end).size();
    } while (end < data.size() && mem::is_zero(grain_at(end)) == hole);
    if (!may_use(call.nexus, *unit, Access::writes)) co_return Error(Errc::condition_failed);
    if (hole) {
      CO_TRY(co_await unit->discard({offset + begin, end - begin}, call.context));
    } else {
      CO_TRY(co_await unit->write(offset + begin, data.slice(begin, end - begin), call.context));
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> move_data(Call& call, const Unit& source, block::Range from, const Unit& destination, uint64_t to) {
  // Or it would overwrite what it has yet to read.
  const bool backwards = source == destination && from.offset < to && to < from.end();
  for (uint64_t done = 0; done < from.length;) {
    const auto n = static_cast<uint32_t>(std::min<uint64_t>(from.length - done, kMaxPiece));
    const uint64_t at = backwards ? from.length - done - n : done;
    CO_TRY(co_await take_turn(call, *source, n));
    CO_TRY(co_await take_turn(call, *destination, n));
    if (!may_use(call.nexus, *source, Access::reads)) co_return Error(Errc::condition_failed);
    CO_TRY(mem::BufChain data, co_await source->read(from.offset + at, n, call.context));
    CO_TRY(co_await write_sparsely(call, destination, to + at, std::move(data)));
    done += n;
  }
  co_return Result<void>{};
}

// unsupported: nothing of it can be shared, and nothing has changed.
Task<Result<void>> clone(Call& call, const Unit& source, block::Range range, const Unit& destination) {
  constexpr uint64_t kWhole = block::Volume::kCloneGrain;
  const uint64_t begin = (range.offset + kWhole - 1) / kWhole * kWhole;
  const uint64_t end = range.end() / kWhole * kWhole;
  if (begin >= end) co_return Error(Errc::unsupported);
  CO_TRY(co_await take_turn(call, *destination, 0));
  if (!may_use(call.nexus, *source, Access::reads) || !may_use(call.nexus, *destination, Access::writes)) {
    co_return Error(Errc::condition_failed);
  }
  // Before the two ends, with which the destination would have data of its own.
  CO_TRY(co_await destination->clone_from(source.get(), {begin, end - begin}, call.context));
  CO_TRY(co_await move_data(call, source, {range.offset, begin - range.offset}, destination, range.offset));
  co_return co_await move_data(call, source, {end, range.end() - end}, destination, end);
}

Task<Result<void>> copy(Call& call, const CopyList& list, const Segment& segment) {
  const Unit& source = list.targets[segment.source];
  const Unit& destination = list.targets[segment.destination];
  const uint64_t block = source->info().block_bytes;
  const block::Range from{segment.from * block, segment.blocks * block};
  if (segment.from == segment.to) {
    auto cloned = co_await clone(call, source, from, destination);
    if (cloned.code() != Errc::unsupported) co_return cloned;
  }
  co_return co_await move_data(call, source, from, destination, segment.to * block);
}

// Then it must not be answered with BUSY half-way: the initiator would repeat it, with a source that has changed.
bool overwrites_its_source(const CopyList& list) {
  for (const Segment& reads : list.segments) {
    for (const Segment& writes : list.segments) {
      const bool same = list.targets[reads.source] == list.targets[writes.destination];
      if (same && reads.from < writes.to + writes.blocks && writes.to < reads.from + reads.blocks) return true;
    }
  }
  return false;
}

Task<Reply> copy_all(Call& call, const CopyList& list, Nexus::CopyResult& result) {
  for (const Segment& segment : list.segments) {
    if (const auto failure = check(list, segment)) co_return *failure;
  }
  for (const Segment& segment : list.segments) {
    const Unit& source = list.targets[segment.source];
    const auto done = co_await copy(call, list, segment);
    if (!done) {
      const bool again = outcome_of(done.error()).status == Status::busy && !overwrites_its_source(list);
      co_return again ? Reply(Status::busy) : Reply(kCopyFailed);
    }
    ++result.segments;
    result.kibibytes += static_cast<uint32_t>(uint64_t{segment.blocks} * source->info().block_bytes / 1024);
  }
  result.good = true;
  co_return Reply();
}

}  // namespace

Task<Reply> extended_copy(Call& call) {
  if (call.data_out.empty()) co_return Reply();
  std::vector<uint8_t> bytes(call.data_out.size());
  call.data_out.copy_metadata_to(std::as_writable_bytes(std::span(bytes)));
  call.data_out.clear();  // The reads wait for pool memory.
  CopyList list;
  if (const auto failure = parse(call, bytes, list)) co_return *failure;
  Nexus::Use use(call.nexus, volumes_of(list), call.context.cancel);
  const CancelToken own = std::exchange(call.context.cancel, use.token());
  Nexus::CopyResult result;
  const Reply reply = co_await copy_all(call, list, result);
  call.context.cancel = own;
  constexpr unsigned kDiscardResult = 3;  // LIST ID USAGE
  if ((bytes[1] >> 3 & 3) != kDiscardResult) call.nexus.keep_copy_result(bytes[0], result);
  // The transport has stopped the copy because its initiator was silent.
  if (own.reason() == Errc::timed_out && reply.sense == kCopyFailed && !overwrites_its_source(list))
    co_return Status::busy;
  co_return reply;
}

Task<Reply> copy_status(Call& call) {
  const auto result = call.nexus.take_copy_result(call.cdb.u8(2));
  if (!result) co_return invalid_field(2);
  Parameters out;
  out.u32(0).u8(result->good ? 1 : 2).u16(result->segments).u8(1).u32(result->kibibytes);  // unit: KiB
  out.set_length_u32(0);
  co_return Reply(std::move(out), call.cdb.u32(10));
}

Task<Reply> copy_operating_parameters(Call& call) {
  Parameters out;
  out.u32(0).u8(1).zeroes(3);  // no list identifier is needed
  out.u16(kMaxTargets).u16(kMaxSegments).u32(kMaxListBytes).u32(kMaxSegmentBytes);
  out.u32(0).u32(0).u32(0).u16(0);  // inline, held and stream data
  out.u16(1).u8(1);                 // copies side by side
  out.zeroes(6);                    // granularities: one byte
  out.u8(2).u8(kBlockToBlock).u8(kIdentification);
  out.set_length_u32(0);
  co_return Reply(std::move(out), call.cdb.u32(10));
}

}  // namespace cairn::scsi
