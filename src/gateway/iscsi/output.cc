#include "gateway/iscsi/output.h"

#include <cstring>
#include <utility>

#include "base/crc32c.h"
#include "base/endian.h"
#include "reactor/deadline.h"

namespace cairn::iscsi {
namespace {

// The kernel takes 1,024 at once.
constexpr size_t kMaxVectors = 512;
// Of one send, so that a slow line has time for it.
constexpr size_t kMaxBytes = size_t{4} << 20;

void put_digest(std::byte* to, uint32_t crc) {
  const Le32 digest = crc;
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(to, &digest, sizeof digest);
}

}  // namespace

void Output::queue(AnswerPdu pdu, Number number, std::vector<uint8_t> bytes, mem::BufChain data, Grant grant) {
  const size_t size = bytes.size() + data.size();
  waiting_bytes_ += kHeaderBytes + bytes.size();
  pdu.data_bytes = static_cast<uint32_t>(size);
  if (number != Number::none) pdu.stat_sn = stat_sn_;
  if (number == Number::own) ++stat_sn_;
  pdu.exp_cmd_sn = window_->expected();
  pdu.max_cmd_sn = window_->max();

  Item& item = queued_.emplace_back(Item{.head = {},
                                         .head_bytes = kHeaderBytes,
                                         .bytes = std::move(bytes),
                                         .data = std::move(data),
                                         .tail = {},
                                         .tail_bytes = padding_of(size),
                                         .grant = std::move(grant)});
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(item.head.data(), &pdu, kHeaderBytes);
  if (header_digest_) {
    put_digest(item.head.data() + kHeaderBytes, crc32c(item.head.data(), kHeaderBytes));
    item.head_bytes += 4;
  }
  if (data_digest_ && size > 0) {
    uint32_t crc = crc32c(item.bytes.data(), item.bytes.size());
    item.data.for_each([&](std::span<const std::byte> piece) { crc = crc32c(piece, crc); });
    crc = crc32c(item.tail.data(), item.tail_bytes, crc);
    put_digest(item.tail.data() + item.tail_bytes, crc);
    item.tail_bytes += 4;
  }
  wake_.set();
}

// Fills vectors_ from `first` on. Returns the first item that found no room.
size_t Output::gather(const std::vector<Item>& items, size_t first) {
  vectors_.clear();
  size_t bytes = 0;
  const auto put = [&](const void* data, size_t size) {
    if (size == 0) return;
    vectors_.push_back({const_cast<void*>(data), size});
    bytes += size;
  };
  for (; first < items.size() && bytes < kMaxBytes; ++first) {
    const Item& item = items[first];
    if (!vectors_.empty() && vectors_.size() + item.data.slices().size() + 3 > kMaxVectors) break;
    put(item.head.data(), item.head_bytes);
    put(item.bytes.data(), item.bytes.size());
    item.data.for_each([&](std::span<const std::byte> piece) { put(piece.data(), piece.size()); });
    put(item.tail.data(), item.tail_bytes);
  }
  sent_.add(bytes);
  return first;
}

Task<Result<void>> Output::run(Duration patience, CancelToken token, mem::ZeroCopy* zero_copy) {
  std::vector<Item> sending;
  for (;;) {
    if (queued_.empty() || paused_) {
      if (finishing_) co_return Result<void>{};
      wake_.reset();
      CO_TRY(co_await wake_.wait(token));
      continue;
    }
    std::swap(sending, queued_);
    waiting_bytes_ = 0;
    is_sending_ = true;
    for (size_t next = 0; next < sending.size();) {
      for (const size_t end = gather(sending, next); next < end; ++next)
        mem::offer_payload(zero_copy, stream_, sending[next].data);
      Deadline deadline(loop_, loop_.now() + patience, token);
      CO_TRY(co_await stream_.send_all(std::span(vectors_), deadline.token()));
    }
    for (const Item& item : sending) {
      if (item.grant.owner != nullptr) item.grant.owner->give(item.grant.units);
    }
    sending.clear();
    is_sending_ = false;
    sent_some_.set();
  }
}

Task<Result<void>> Output::wait_for_room(CancelToken token) {
  while (is_crowded()) {
    sent_some_.reset();
    CO_TRY(co_await sent_some_.wait(token));
  }
  co_return Result<void>{};
}

}  // namespace cairn::iscsi
