// ScanCursor: the position of a scan that takes several pages. client::KeyPager and replica::Group read the pages.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "kv/ordered_store.h"

namespace cairn::kv {

class ScanCursor {
 public:
  // The limits of `range` apply to each page. No stored key is longer than `max_key_bytes`, and rest().begin never is.
  explicit ScanCursor(ScanOptions range, size_t max_key_bytes = SIZE_MAX);

  bool more() const { return more_; }
  // What has not been read yet.
  const ScanOptions& rest() const { return rest_; }
  // Moves past a page of rest(). Errors: protocol_error, if the page is empty and claims that more follow.
  Result<void> advance(const ScanResult& page);
  // Of a forward scan: later pages have no smaller keys.
  void skip_to(std::string key);
  // For the remaining pages; see ScanOptions::skip_corrupt.
  void skip_corrupt() { rest_.skip_corrupt = true; }

 private:
  void fit_range();

  ScanOptions rest_;
  size_t max_key_bytes_;
  bool more_ = true;
};

}  // namespace cairn::kv
