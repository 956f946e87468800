#include "mem/client_memory.h"

#include <algorithm>

namespace cairn::mem {

ClientMemory::Grant ClientMemory::try_in_pool(uint64_t bytes) {
  // The pool gives whole blocks.
  if (const uint64_t rest = bytes % kMaxBlock; rest > 0) bytes += *std::ranges::lower_bound(kClassBytes, rest) - rest;
  return allowance_.try_take(bytes) ? Grant(allowance_, bytes, true) : Grant();
}

Task<Result<ClientMemory::Grant>> ClientMemory::take(uint64_t bytes, CancelToken token) {
  if (Grant grant = try_in_pool(bytes)) co_return grant;
  const uint64_t charged = std::min(bytes, kWindowBytes);
  CO_TRY(co_await window_.take(charged, token));
  Grant own(window_, charged, false);
  // The allowance may have room again, and then the next transfer need not wait for this one.
  if (Grant grant = try_in_pool(bytes)) co_return grant;
  co_return own;
}

}  // namespace cairn::mem
