// SourceCheck: whether the bytes that a move has read may replace their source.
//
// A stripe whose parity does not match reads differently from different fragments, all with valid checksums. Its
// deletion would make a wrong reading permanent. Replicated data is not checked.
#pragma once

#include <set>
#include <string>

#include "base/digest.h"
#include "mem/buf_chain.h"
#include "object/core.h"
#include "object/records/data_id.h"

namespace cairn::object {

class SourceCheck {
 public:
  // For each run of the object, in turn. `etag` is empty if it is not about the stored bytes.
  void begin_run(const DataRef& run, std::string etag);
  // False: the run has no MD5 to compare, so end_run() confirms nothing.
  bool is_hashing() const { return !etag_.empty(); }
  void add(const mem::BufChain& bytes);
  // Errors: corrupt (the bytes don't match the ETag).
  Result<void> end_run();
  // For the runs that no ETag has confirmed. Errors: corrupt (one may have a parity mismatch); the system group's.
  Task<Result<void>> finish(const Base* base, CallContext context);

 private:
  Digest md5_{DigestKind::md5};
  std::string etag_;  // empty unless the current run is hashed
  std::set<DataId> unconfirmed_;
};

}  // namespace cairn::object
