// KeyState: the versions of one key as they were read, and the mutations that change them.
//
//   never changed under versioning      o/ the object
//   otherwise                           r/ every version and delete marker, the newest first
//                                       o/ a copy of the newest, unless that is a delete marker
//                                       h/ rewritten by each change, so that a commit can require "nothing has changed"
//
// So reads and listings of current objects cost the same with and without versioning, whatever lies behind them, and a
// reference to data moves from o/ to r/ and never back, which the sweep relies on (references.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "object/buckets/buckets.h"
#include "object/commits/commit.h"
#include "object/records.h"

namespace cairn::object {

struct HistoryRecord {
  uint64_t newest = 0;  // no version has had a greater sequence
  // Kept when the null version is deleted, for a listing that continues behind it.
  std::optional<uint64_t> null_sequence{};

  // `change` differs for each change of the key.
  std::string encode(Id128 change) const;
  static Result<HistoryRecord> decode(std::string_view bytes);
};

class KeyState {
 public:
  // As of one moment. `named`: a version that is to be read, changed or removed.
  static Task<Result<KeyState>> read(Core& core, Buckets::Ref bucket, std::string key, std::optional<VersionId> named,
                                     CallContext context);

  // Makes the version with this sequence the target. Only a commit notices whether the key has changed since read().
  Task<Result<void>> retarget(uint64_t sequence, CallContext context);

  // What o/ has.
  const std::optional<ObjectRecord>& current() const { return current_; }
  // The named version, or without a name the newest. It may be a delete marker. Null: there is none.
  const ObjectRecord* target() const { return target_ ? &*target_ : nullptr; }
  ObjectInfo target_info() const;
  uint64_t newest_sequence() const { return history_ ? history_->newest : 0; }
  // Where this version stands among the key's, also if it has been deleted. None: a null version, and that isn't known.
  std::optional<uint64_t> sequence_of(VersionId version) const;
  // For add(): a new id if it would otherwise replace a noncurrent null version with data, else kNullVersion.
  VersionId id_that_keeps_noncurrent() const;

  // Each adds its conditions and mutations, and returns how the bucket's usage changes. At most one, once.
  //
  // Makes `record`, an object or a delete marker, the newest version, and sets its sequence. With `promised`, which
  // is above newest_sequence(), it becomes that version even if versioning has been suspended since.
  Usage add(Commit& commit, ObjectRecord& record, VersionId promised = kNullVersion) const;
  // Adds `record` at the place that its sequence gives it, where retarget() has found nothing.
  Usage insert(Commit& commit, ObjectRecord& record) const;
  Usage erase_target(Commit& commit) const;
  Usage rewrite_target(Commit& commit, const ObjectRecord& record) const;
  // The same, for a record with a copy of the data.
  Usage move_target(Commit& commit, const ObjectRecord& record) const;
  // For a record that turns out not to be needed: queues its chunks for deletion.
  void drop(Commit& commit, const ObjectRecord& record) const { (void)discard(commit, record); }

 private:
  KeyState(Core& core, Buckets::Ref bucket, std::string key)
      : core_(&core), bucket_(std::move(bucket)), key_(std::move(key)) {}
  Task<Result<void>> read_history(std::optional<VersionId> named, CallContext context);
  Task<Result<std::optional<ObjectRecord>>> read_version(uint64_t sequence, CallContext context) const;
  bool target_is_newest() const { return !history_ || newest_.front().sequence == target_->sequence; }
  std::string version_key(const ObjectRecord& record) const;

  void require_unchanged(Commit& commit) const;
  void set_history(Commit& commit, const HistoryRecord& history) const;
  Usage set_current(Commit& commit, const ObjectRecord* record) const;
  // Deletes what stands beside the record, and puts its chunks into the group's delete queue.
  Usage discard(Commit& commit, const ObjectRecord& record) const;

  Core* core_;
  Buckets::Ref bucket_;
  std::string key_;
  std::optional<std::string> current_bytes_;
  std::optional<ObjectRecord> current_;
  std::optional<std::string> history_bytes_;
  std::optional<HistoryRecord> history_;
  std::vector<ObjectRecord> newest_;  // with a history: its first one or two
  std::optional<ObjectRecord> target_;
  std::optional<ObjectRecord> null_version_;  // read only while versioning is suspended
};

}  // namespace cairn::object
