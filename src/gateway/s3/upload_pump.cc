#include "gateway/s3/upload_pump.h"

#include <algorithm>
#include <utility>

#include "mem/copy.h"
#include "object/small_data.h"

namespace cairn::s3 {
namespace {

// What is received before it is handed on: one block of the arena. The writer keeps its own window beyond.
constexpr size_t kPiece = mem::kMaxBlock;
// Received and hashed in steps that stay in the core's cache in between.
constexpr size_t kStep = size_t{128} << 10;
// Every write but the last is a multiple of this, so that it fills whole units of a device, and the writer doesn't hold
// it back.
constexpr size_t kWriteUnit = mem::kClassBytes[2];
static_assert(kWriteUnit > object::kSmallObjectBytes);

}  // namespace

Task<S3Result<void>> UploadPump::run() {
  while (!ended_) {
    hold_time_left_ = request_.hold_limits().hold_time();
    CO_TRY(co_await receive_into_arena());
    if (std::exchange(spilled_, std::nullopt)) CO_TRY(co_await receive_into_heap());
    allowance_.reset();
  }
  co_return payload_.finish();
}

// Large blocks only for those who have sent as much already: a body of unknown length is often short.
size_t UploadPump::next_block_bytes() const {
  const uint64_t offset = written_bytes_ + piece_.size();
  const size_t medium = mem::kClassBytes[3];
  const size_t largest = offset < kWriteUnit ? kWriteUnit : offset < kWriteUnit + medium ? medium : kPiece;
  return std::min<uint64_t>({largest, kPiece - offset % kPiece, payload_.left()});
}

Task<S3Result<void>> UploadPump::receive_into_arena() {
  while (written_bytes_ % kPiece + piece_.size() < kPiece) {
    CO_TRY(co_await await_client());
    if (spilled_) co_return *spilled_;
    if (ended_) break;
    if (!block_) {
      auto block = request_.pool().try_alloc(next_block_bytes());
      // Uploads that wait for each other's memory would wait for ever: what is here goes on its way first.
      if (!block && !piece_.empty()) break;
      if (!block) block = co_await request_.pool().alloc(next_block_bytes(), mem::Purpose::client, request_.cancel());
      if (!block) co_return to_s3_error(block.error());
      block_ = *std::move(block);
    }
    const size_t step_end = std::min(hashed_bytes_ + kStep, block_.size());
    const std::span<std::byte> room = block_.slice(filled_bytes_, step_end - filled_bytes_).writable_bytes();
    CO_TRY(const size_t received, co_await payload_.receive(room));
    filled_bytes_ += received;
    if (filled_bytes_ == step_end) co_await (step_end == block_.size() ? close_block() : hash_block());
  }
  if (block_) co_await close_block();
  co_return co_await write(std::exchange(piece_, {}));
}

Task<S3Result<void>> UploadPump::receive_into_heap() {
  do {
    size_t size = heap_.size();
    heap_.resize(kWriteUnit);
    const std::span<std::byte> bytes = std::as_writable_bytes(std::span(heap_));
    if (!ended_) CO_TRY(co_await writer_.pause());
    while (!ended_ && size < kWriteUnit) {
      CO_TRY(const bool more, co_await payload_.wait());
      ended_ = !more;
      if (ended_) break;
      CO_TRY(const size_t received, co_await payload_.receive(bytes.subspan(size)));
      co_await payload_.hash(bytes.subspan(size, received));
      size += received;
    }
    if (size == 0) break;
    CO_TRY(auto unit, co_await request_.pool().alloc_chain(size, mem::Purpose::client, request_.cancel()));
    mem::copy_payload(request_.pool().copied(), unit, bytes.first(size));
    heap_.clear();
    CO_TRY(co_await write(std::move(unit)));
  } while (!ended_ && written_bytes_ % kPiece != 0);
  co_return S3Result<void>();
}

Task<S3Result<void>> UploadPump::await_client() {
  Loop& loop = spilling_.loop();
  const Time limit = loop.now() + hold_time_left_;
  if (!allowance_) loop.arm(hold_timer_, limit);
  S3Result<bool> arrived = co_await payload_.wait();
  loop.disarm(hold_timer_);
  hold_time_left_ = std::max(limit - loop.now(), Duration{});
  if (spilling_.running() > 0) co_await spilling_.join();
  CO_TRY(const bool more, std::move(arrived));
  ended_ = !more;
  co_return S3Result<void>();
}

void UploadPump::on_hold_timeout(void* self) {
  UploadPump& pump = *static_cast<UploadPump*>(self);
  Semaphore& allowance = pump.request_.hold_limits().allowance();
  // A writer's reservation includes the piece.
  const uint64_t bytes = std::max<uint64_t>(kPiece, pump.writer_.reserved_bytes());
  if (allowance.try_take(bytes)) {
    pump.allowance_.emplace(allowance, bytes);
  } else {
    pump.spilling_.spawn(&UploadPump::spill, &pump);
  }
}

Task<void> UploadPump::spill() {
  spilled_ = co_await release_arena();
  // The request learns of an error only when its client sends again.
  if (!*spilled_) co_await writer_.abort();
}

Task<S3Result<void>> UploadPump::release_arena() {
  if (block_) co_await close_block();
  mem::BufChain units = piece_.split_front(piece_.size() / kWriteUnit * kWriteUnit);
  heap_ = object::pack_small_data(request_.pool(), std::exchange(piece_, {}));
  // First, or the write might open a stripe whose parity must then be saved.
  CO_TRY(co_await writer_.pause());
  CO_TRY(co_await write(std::move(units)));
  CO_TRY(co_await writer_.pause());
  co_return S3Result<void>();
}

Task<void> UploadPump::hash_block() {
  const size_t from = std::exchange(hashed_bytes_, filled_bytes_);
  return payload_.hash(block_.bytes().subspan(from, filled_bytes_ - from));
}

Task<void> UploadPump::close_block() {
  co_await hash_block();
  block_.truncate(filled_bytes_);
  piece_.append(std::exchange(block_, {}));
  filled_bytes_ = hashed_bytes_ = 0;
}

Task<S3Result<void>> UploadPump::write(mem::BufChain data) {
  if (data.empty()) co_return S3Result<void>();
  written_bytes_ += data.size();
  CO_TRY(co_await writer_.write(std::move(data)));
  co_return S3Result<void>();
}

}  // namespace cairn::s3
