// IndexScan: shows a bucket's index to one listing as if it were a single range under the bucket's id.
//
// Each page is read from one range, whose record is then read again: if the range has given keys away meanwhile, the
// page is read anew. An index that isn't split is read without that check, so the caller must see afterwards that it
// still isn't split.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "object/index/router.h"
#include "object/versions/key_state.h"

namespace cairn::object {

class IndexScan {
 public:
  IndexScan(Core& core, IndexRouter& router, Buckets::Ref first, CallContext context)
      : core_(core), router_(router), first_(std::move(first)), context_(context) {}

  const Buckets::Ref& bucket() const { return first_; }
  // Scans then work while other ranges are unavailable.
  Task<Result<void>> restrict_to(RangeKeys part);
  // Within o/, r/ or u/ of the bucket. `more` may be set although nothing follows, but never on an empty page.
  Task<Result<kv::ScanResult>> scan(kv::ScanOptions options);
  Task<Result<KeyState>> read_key(std::string key, std::optional<VersionId> named);

 private:
  // Whether the range still has all keys that `ref` says.
  Task<Result<bool>> is_current(Buckets::Ref ref);

  Core& core_;
  IndexRouter& router_;
  Buckets::Ref first_;
  const CallContext context_;
  KeySpan span_;
};

}  // namespace cairn::object
