// The stored records of index ranges (index_range.h), and the operations that go through all ranges of a bucket.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "object/commits/commit.h"
#include "object/core.h"
#include "object/records.h"

namespace cairn::object {

struct StoredRange {
  BucketRecord record;
  std::string bytes;  // as they were read
  engine::GroupId group;

  Id128 bucket() const { return record.range.bucket.is_zero() ? record.id : record.range.bucket; }
  void require_unchanged(Commit& commit) const;
  // Adds `record` in place of `bytes` to the commit, and runs it. False: it was blocked.
  Task<Result<bool>> store(const Base& base, Commit commit, Time deadline) const;
};

// The range's records of one kind for these keys. An empty `end` is behind all keys.
kv::ScanOptions keys_between(std::string_view tag, Id128 range, const std::string& begin, const std::string& end);

// None: the range doesn't exist, or not any more.
Task<Result<std::optional<StoredRange>>> read_range(const Base& base, Id128 id, client::CallContext context);
// For a range that another one names. Errors also: Reason::no_bucket; corrupt, if the bucket exists without it.
Task<Result<StoredRange>> read_linked_range(const Base& base, Id128 bucket, Id128 id, client::CallContext context);
// The range `first` and all that follow it, as far as they exist.
Task<Result<std::vector<Id128>>> ranges_from(const Base& base, Id128 first, client::CallContext context);
// The group's ranges of buckets that have more than one.
Task<Result<std::vector<BucketRecord>>> split_ranges_in(const Base& base, engine::GroupId group,
                                                        client::CallContext context);

// From now on the range takes no commit that was planned with an older configuration. Returns the next range.
Task<Result<Id128>> raise_revision(const Core& core, Id128 bucket, Id128 id, uint64_t revision, CallContext context);

// The removal of a bucket freezes its first range (freeze.h), and then each of the others. It is decided in the first
// range alone, so the others may be thawed only once that one isn't frozen any more.
struct Emptiness {
  enum class Verdict : uint8_t { empty, not_empty, splitting };
  Verdict verdict = Verdict::empty;
  Id128 second_range{};
};
// `freeze`: the caller has frozen the first range, and "empty" is to hold for as long as that lasts.
Task<Result<Emptiness>> check_empty(const Core& core, Id128 bucket, bool freeze, CallContext context);
// Returns when the range isn't frozen any more, or its bucket has been removed.
Task<Result<void>> thaw_range(Core& core, Id128 bucket, Id128 id, CallContext context);
// After the removal: deletes these ranges, and queues what is left of their uploads.
Task<Result<void>> remove_ranges_from(const Base& base, Id128 first);

}  // namespace cairn::object
