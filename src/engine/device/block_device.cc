#include "engine/block_device.h"

#include "base/assert.h"
#include "reactor/backoff.h"

namespace cairn::engine {
namespace {

constexpr int kPatientTries = 4;
constexpr Duration kPatientPause = milliseconds(5);

Task<Result<void>> read_once(BlockDevice* device, uint64_t offset, mem::BufChain into) {
  co_return co_await read(*device, offset, std::move(into));
}

}  // namespace

Task<Result<void>> read_patiently(BlockDevice& device, uint64_t offset, mem::BufChain into) {
  co_return co_await retry(
      device.loop(), {kPatientPause}, Time::never(), {}, [&] { return read_once(&device, offset, into); },
      [tries = 0](Errc) mutable { return ++tries < kPatientTries; });
}

void check_request(const BlockDevice& device, const IoRequest& request) {
  ASSERT(request.complete != nullptr);
  if (request.op == IoRequest::Op::flush) return;
  ASSERT(request.length > 0);
  ASSERT(request.offset % kBlockBytes == 0);
  ASSERT(request.length % kBlockBytes == 0);
  ASSERT(request.offset <= device.size_bytes());
  ASSERT(request.length <= device.size_bytes() - request.offset);
  if (request.op == IoRequest::Op::discard) return;
  uint64_t total = 0;
  for (uint32_t i = 0; i < request.iovec_count; ++i) {
    ASSERT(reinterpret_cast<uintptr_t>(request.iovecs[i].iov_base) % kBlockBytes == 0);
    ASSERT(request.iovecs[i].iov_len % kBlockBytes == 0);
    total += request.iovecs[i].iov_len;
  }
  ASSERT(total == request.length);
}

}  // namespace cairn::engine
