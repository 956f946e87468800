// The error of a batch whose condition does not hold, and of a compare-and-write that finds other bytes.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "base/reason.h"
#include "base/status.h"

namespace cairn {

// `at`: the index of the first condition that failed, or the offset of the first byte that differs. The previous
// release parses the message.
inline Error mismatch_error(size_t at) { return {Errc::condition_failed, Reason::mismatch, std::to_string(at), {at}}; }

// Empty for a success and for any other error.
template <typename T>
std::optional<size_t> mismatch_at(const Result<T>& result) {
  if (result.reason() != Reason::mismatch) return std::nullopt;
  return result.error().details()[0];
}

}  // namespace cairn
