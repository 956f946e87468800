#include "kv/scan_cursor.h"

#include <string_view>
#include <utility>

#include "base/assert.h"
#include "kv/prefix_store.h"

namespace cairn::kv {

ScanCursor::ScanCursor(ScanOptions range, size_t max_key_bytes)
    : rest_(std::move(range)), max_key_bytes_(max_key_bytes) {
  fit_range();
}

Result<void> ScanCursor::advance(const ScanResult& page) {
  if (page.more && page.items.empty()) return Error(Errc::protocol_error, "a scan has stopped before its first key");
  more_ = page.more;
  if (page.items.empty()) return {};
  const std::string& last = page.items.back().key;
  if (rest_.reverse) {
    rest_.end = last;
    if (last.empty()) more_ = false;  // An empty end would mean the last key.
  } else {
    rest_.begin = last + '\0';
  }
  fit_range();
  return {};
}

void ScanCursor::skip_to(std::string key) {
  ASSERT(!rest_.reverse);
  if (key > rest_.begin) rest_.begin = std::move(key);
  fit_range();
}

void ScanCursor::fit_range() {
  if (rest_.begin.size() > max_key_bytes_) {
    rest_.begin = prefix_end(std::string_view(rest_.begin).substr(0, max_key_bytes_));
    if (rest_.begin.empty()) more_ = false;
  }
  if (!rest_.end.empty() && rest_.begin >= rest_.end) more_ = false;
}

}  // namespace cairn::kv
