#include "gateway/vhost/disk.h"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "mem/copy.h"
#include "reactor/turn.h"

namespace cairn::vhost {
namespace {

// With the header and the status, a request fits QEMU's default queue of 128 without an indirect table.
constexpr uint32_t kMaxDataSegments = 126;
// A snapshot waits for the range that is being cleared.
constexpr uint32_t kMaxClearSectors = (1 << 30) / kSectorBytes;
constexpr uint32_t kMaxClearRanges = 32;

BlockStatus block_status_of(Errc code) {
  if (code == Errc::ok) return BlockStatus::ok;
  return code == Errc::unsupported ? BlockStatus::unsupported : BlockStatus::io_error;
}

}  // namespace

// Without the flush feature, a driver knows that completed writes are durable, and sends no flushes.
uint64_t Disk::features() const {
  return kFeatureSegmentsMax | kFeatureBlockSize | kFeatureTopology | kFeatureMultiQueue | kFeatureDiscard |
         kFeatureWriteZeroes | (volume_ != nullptr && volume_->read_only() ? kFeatureReadOnly : 0);
}

BlockConfig Disk::config() const {
  const block::VolumeInfo& info = this->info();
  const auto page_blocks = static_cast<uint16_t>(mem::kPage / info.block_bytes);
  return {.sectors = info.bytes / kSectorBytes,
          .segments_max = kMaxDataSegments,
          .block_bytes = info.block_bytes,
          .physical_block_exponent = static_cast<uint8_t>(std::countr_zero(page_blocks)),
          .io_blocks_min = page_blocks,
          .queue_count = kMaxQueues,
          .discard_sectors_max = kMaxClearSectors,
          .discard_ranges_max = kMaxClearRanges,
          .discard_alignment_sectors = mem::kPage / kSectorBytes,
          .zeroes_sectors_max = kMaxClearSectors,
          .zeroes_ranges_max = kMaxClearRanges,
          .zeroes_may_unmap = 1};
}

Task<Result<uint32_t>> Disk::execute(DescriptorChain* chain, CancelToken cancel) {
  if (chain->readable.size() < sizeof(BlockHeader) || chain->writable.size() == 0) {
    co_return Error(Errc::protocol_error, "a request lacks its header or its status byte");
  }
  const uint64_t writable_bytes = chain->writable.size();
  const auto header = chain->readable.take<BlockHeader>();
  std::byte& status = chain->writable.take_last_byte();
  Result<void> done;
  if (is_in_handover()) done = co_await claim(cancel);
  if (cancel.cancelled()) co_return Error(cancel.reason());
  if (done) {
    switch (header.type) {
      case BlockType::read:
      case BlockType::write:
        done = co_await transfer(header, chain, cancel);
        break;
      case BlockType::discard:
      case BlockType::write_zeroes:
        done = co_await clear(header.type, &chain->readable, cancel);
        break;
      default:
        done = answer(header.type, chain->writable);
    }
  }
  if (cancel.cancelled()) co_return Error(cancel.reason());
  if (const auto more = done ? std::nullopt : failures_.open(pool_.loop().now())) {
    LOG(warn, "a request of the guest fails: {}{}", done.error().to_string(), *more);
  }
  status = static_cast<std::byte>(block_status_of(done.code()));
  CO_TRY(check_memory());
  co_return static_cast<uint32_t>(writable_bytes - chain->writable.size());
}

Result<void> Disk::answer(BlockType type, GuestBuffer& reply) {
  if (type == BlockType::flush) return {};
  if (type != BlockType::get_id) return Error(Errc::unsupported, "its type is unknown");
  const std::string serial = id().to_string().substr(0, std::min(kSerialBytes, reply.size()));
  copy_to_guest(std::as_bytes(std::span(serial)), reply);
  return {};
}

Result<block::Range> Disk::range_of(uint64_t sector, uint64_t bytes) const {
  const block::VolumeInfo& info = this->info();
  if (bytes > info.bytes || sector > (info.bytes - bytes) / kSectorBytes) {
    return Error(Errc::invalid_argument, "it extends beyond the end of the volume");
  }
  if (sector * kSectorBytes % info.block_bytes != 0 || bytes % info.block_bytes != 0) {
    return Error(Errc::invalid_argument, "it is not aligned to the volume's blocks");
  }
  return block::Range{sector * kSectorBytes, bytes};
}

Result<void> Disk::check_memory() const {
  if (fault_.is_set()) return Error(Errc::protocol_error, "the guest's memory is gone");
  return {};
}

Task<Result<void>> Disk::wait_for_turn(uint64_t bytes, CancelToken cancel) {
  if (!cancel.cancelled()) {
    CancelSource either;
    const auto end_wait = [](void* source) { static_cast<CancelSource*>(source)->cancel(); };
    CancelCallback on_cancel(cancel, end_wait, &either);
    // With this reason, the throttle still charges the request.
    const auto skip_wait = [](void* source) { static_cast<CancelSource*>(source)->cancel(Errc::busy); };
    CancelCallback on_drain(*drain_, skip_wait, &either);
    if (drain_->cancelled()) skip_wait(&either);
    (void)co_await volume().wait_for_turn(bytes, either);
  }
  if (cancel.cancelled()) co_return Error(cancel.reason());
  co_return Result<void>{};
}

Task<Result<void>> Disk::transfer(BlockHeader header, DescriptorChain* chain, CancelToken cancel) {
  const bool writes = header.type == BlockType::write;
  if ((writes ? chain->writable : chain->readable).size() > 0) {
    co_return Error(Errc::invalid_argument, "its data buffer has the wrong direction");
  }
  GuestBuffer& guest = writes ? chain->readable : chain->writable;
  CO_TRY(const block::Range range, range_of(header.sector, guest.size()));
  if (must_claim()) CO_TRY(co_await claim(cancel));
  guest_.has_used_volume = true;
  while (guest.size() > 0) {
    const uint64_t offset = range.end() - guest.size();
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(guest.size(), block::Volume::kMaxTransfer));
    if (!volume().try_turn(length)) CO_TRY(co_await wait_for_turn(length, cancel));
    const uint64_t charged = std::max<uint64_t>(length, mem::kPage);
    CO_TRY(co_await buffer_.take(charged, cancel));
    const Turn share(buffer_, charged);
    CO_TRY(mem::BufChain data, co_await (writes ? pool_.alloc_chain(length, mem::Purpose::client, cancel)
                                                : volume().read(offset, length, cancel)));
    // Without its front end, the guest may have been reset, and use this memory otherwise.
    if (cancel.cancelled()) co_return Error(cancel.reason());
    if (writes) {
      for (mem::Buf slice : data.slices()) copy_from_guest(guest, slice.writable_bytes());
      CO_TRY(check_memory());
      CO_TRY(co_await volume().write(offset, std::move(data), cancel));
    } else {
      ASSERT(data.size() == length);
      for (const mem::Buf& slice : data.slices()) copy_to_guest(slice.bytes(), guest);
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> Disk::clear(BlockType type, GuestBuffer* ranges, CancelToken cancel) {
  const uint64_t count = ranges->size() / sizeof(SectorRange);
  if (count == 0 || count > kMaxClearRanges || ranges->size() % sizeof(SectorRange) != 0) {
    co_return Error(Errc::invalid_argument, "its list of ranges has an invalid length");
  }
  const uint32_t known_flags = type == BlockType::write_zeroes ? SectorRange::kUnmap : 0;
  std::vector<std::pair<block::Range, bool>> checked;
  while (ranges->size() > 0) {
    const auto one = ranges->take<SectorRange>();
    if ((one.flags & ~known_flags) != 0) co_return Error(Errc::unsupported, "a range has an unknown flag");
    if (one.sectors > kMaxClearSectors) co_return Error(Errc::invalid_argument, "a range exceeds 1 GiB");
    CO_TRY(const block::Range range, range_of(one.sector, uint64_t{one.sectors} * kSectorBytes));
    checked.emplace_back(range, type == BlockType::discard || one.flags == SectorRange::kUnmap);
  }
  CO_TRY(check_memory());
  if (must_claim()) CO_TRY(co_await claim(cancel));
  guest_.has_used_volume = true;
  if (!volume().try_turn(0)) CO_TRY(co_await wait_for_turn(0, cancel));
  for (const auto& [range, unmaps] : checked) {
    CO_TRY(co_await (unmaps ? volume().discard(range, cancel) : volume().zero(range, cancel)));
  }
  co_return Result<void>{};
}

void Disk::copy_from_guest(GuestBuffer& from, std::span<std::byte> to) {
  from.consume(to.size(), [&](std::span<std::byte> part, size_t offset) {
    mem::copy_payload(pool_.copied(), to.subspan(offset, part.size()), part);
  });
}

void Disk::copy_to_guest(std::span<const std::byte> from, GuestBuffer& to) {
  to.consume(from.size(), [&](std::span<std::byte> part, size_t offset) {
    mem::copy_payload(pool_.copied(), part, from.subspan(offset, part.size()));
  });
}

}  // namespace cairn::vhost
