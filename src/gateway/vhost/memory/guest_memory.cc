#include "gateway/vhost/memory/guest_memory.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace cairn::vhost {

Result<void> GuestMemory::add(const MemoryRegion& region, int fd, BusFault& fault) {
  if (std::max(region.guest_address, region.user_address) > UINT64_MAX - region.bytes) {
    return Error(Errc::protocol_error, "a memory region wraps around the address space");
  }
  TRY(auto mapping, SharedMapping::map(fd, region.file_offset, region.bytes, fault));
  regions_.push_back({region, std::move(mapping)});
  return {};
}

Result<void> GuestMemory::append_to(GuestBuffer& buffer, uint64_t address, uint64_t bytes) const {
  while (bytes > 0) {
    const auto found = std::ranges::find_if(
        regions_, [address](const Mapped& one) { return address - one.region.guest_address < one.region.bytes; });
    if (found == regions_.end()) {
      return Error(Errc::protocol_error, fmt::format("address {:#x} is outside the guest's shared memory", address));
    }
    const std::span<std::byte> rest = found->mapping->bytes().subspan(address - found->region.guest_address);
    const uint64_t length = std::min(bytes, rest.size());
    buffer.append(rest.first(length));
    address += length;
    bytes -= length;
  }
  return {};
}

Result<std::byte*> GuestMemory::find_ring(uint64_t address, uint64_t bytes, size_t alignment) const {
  for (const auto& [region, mapping] : regions_) {
    const uint64_t offset = address - region.user_address;
    if (offset >= region.bytes || bytes > region.bytes - offset) continue;
    std::byte* start = &mapping->bytes()[offset];
    if (reinterpret_cast<uintptr_t>(start) % alignment != 0) return Error(Errc::protocol_error, "a ring is misaligned");
    return start;
  }
  return Error(Errc::protocol_error, "a ring is outside the guest's shared memory; all its memory needs share=on");
}

void GuestMemory::mark_dirty(const GuestBuffer& buffer, DirtyLog& log) const {
  for (const std::span<std::byte> segment : buffer.segments()) {
    for (const auto& [region, mapping] : regions_) {
      const uint64_t offset =
          reinterpret_cast<uintptr_t>(segment.data()) - reinterpret_cast<uintptr_t>(mapping->bytes().data());
      if (offset < region.bytes) log.mark(region.guest_address + offset, segment.size());
    }
  }
}

void GuestMemory::mark_all_dirty(DirtyLog& log) const {
  for (const Mapped& one : regions_) log.mark(one.region.guest_address, one.region.bytes);
}

}  // namespace cairn::vhost
