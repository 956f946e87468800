#include "gateway/nvmf/transfers.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::nvmf {

uint16_t Transfers::add(Transfer& transfer) {
  if (free_.empty()) {
    ASSERT(slots_.size() < kMost);  // a queue has fewer entries
    free_.push_back(static_cast<uint16_t>(slots_.size()));
    slots_.emplace_back();
  }
  const uint16_t at = free_.back();
  free_.pop_back();
  slots_[at].transfer = &transfer;
  ++slots_[at].uses;
  ++count_;
  return tag_of(at, slots_[at].uses);
}

void Transfers::remove(uint16_t tag) {
  const auto at = static_cast<uint16_t>(tag & (kMost - 1));
  ASSERT(slots_[at].transfer != nullptr);
  slots_[at].transfer = nullptr;
  free_.push_back(at);
  --count_;
}

std::expected<Transfer*, Fatal> Transfers::find(const DataHeader& header) const {
  const size_t at = header.ttag & (kMost - 1);
  if (at >= slots_.size() || slots_[at].transfer == nullptr || tag_of(at, slots_[at].uses) != header.ttag) {
    return std::unexpected(Fatal{FatalError::sequence, 10, "received data that was not requested"});
  }
  Transfer* transfer = slots_[at].transfer;
  if (transfer->cid != header.cid) {
    return std::unexpected(Fatal{FatalError::invalid_header, 8, "the data belongs to another command"});
  }
  if (header.offset != transfer->received || header.length > transfer->length - transfer->received) {
    return std::unexpected(
        Fatal{FatalError::out_of_range, 12, "the data is outside the requested range or out of order"});
  }
  const bool complete = header.offset + header.length == transfer->length;
  if (((header.common.flags & PduFlags::last) != 0) != complete) {
    return std::unexpected(
        Fatal{FatalError::invalid_header, 1, "the LAST_PDU flag does not match the end of the data"});
  }
  return transfer;
}

std::span<const iovec> Transfers::place(const Transfer& transfer, uint32_t bytes) {
  place_.clear();
  size_t skip = transfer.received;
  size_t left = bytes;
  for (const iovec& part : transfer.memory) {
    if (left == 0) break;
    if (skip >= part.iov_len) {
      skip -= part.iov_len;
      continue;
    }
    const size_t n = std::min(left, part.iov_len - skip);
    place_.push_back({static_cast<std::byte*>(part.iov_base) + skip, n});
    skip = 0;
    left -= n;
  }
  ASSERT(left == 0);
  return place_;
}

void Transfers::received(Transfer& transfer, uint32_t bytes, bool intact) {
  transfer.received += bytes;
  if (!intact) transfer.damaged = true;
  if (transfer.received == transfer.length) transfer.done.set();
}

}  // namespace cairn::nvmf
