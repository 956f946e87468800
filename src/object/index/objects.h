// Objects: looking up, replacing and removing what stands under a key.
//
// A replacement is one batch in the bucket's group: the new record, the old one's data into the delete queue, under the
// condition that the old record is still the one that was read. Who loses the race reads again and, conditions of the
// user permitting, tries again. The same batch counts the change in the bucket's usage, and stores its events.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "object/accounts/quotas.h"
#include "object/buckets/buckets.h"
#include "object/commits/commit.h"
#include "object/commits/session.h"
#include "object/core.h"
#include "object/data/data_sink.h"
#include "object/index/router.h"
#include "object/placement/destination.h"
#include "object/records.h"
#include "object/versions/key_state.h"

namespace cairn::object {

class SharedCopy;

class Objects {
 public:
  Objects(Core& core, IndexRouter& router, Session& session, UsageCounters& usage, Quotas& quotas)
      : core_(core), router_(router), session_(session), usage_(usage), quotas_(quotas) {}

  struct Found {
    Buckets::Ref bucket;
    ObjectRecord record{};
    ObjectInfo info{};
    std::optional<PartTable> parts{};
    std::optional<std::string> bytes{};  // all of the object, if they stand beside its record and were asked for
    Time looked_up{};                    // not later than the moment the record was read
    std::string object_key{};            // set by a caller that has unwrapped it

    // Its data in chunks.
    std::vector<DataRef> runs() const;
  };
  // Too large to be moved from one coroutine to the next.
  using FoundPtr = std::unique_ptr<Found>;
  // Errors: as ObjectStore::head.
  Task<Result<FoundPtr>> find(std::string bucket, ObjectName name, CallContext context);
  // With `bytes`. Errors also: corrupt.
  Task<Result<FoundPtr>> find_to_read(std::string bucket, ObjectName name, CallContext context);

  struct Replacement {
    std::string key;
    ObjectRecord record;
    std::optional<std::string> table{};  // encoded, stands under record.data.id
    std::optional<std::string> bytes{};  // of a small object; so do they
    WriteConditions conditions{};
    DataSink* sink = nullptr;                    // flushed before the batch
    std::function<void(Commit&)> add = nullptr;  // more conditions and mutations
    EventKind event = EventKind::put;
    Usage usage{};  // what `add` changes
    PendingVersion* version = nullptr;
    const PartTable* parts = nullptr;  // what `table` has
  };
  // Blocked, by anything but the record: clear_way() and try again. Errors: already_exists, condition_failed,
  // Reason::no_key (the user's conditions), busy (too many at once), no_space (a quota), the client's. Sets the
  // record's version and default retention.
  using Outcome = CommitOutcome;
  Task<Outcome> replace(Buckets::Ref bucket, Replacement& replacement, CallContext context);
  // Does what is needed before a commit that `guard` stopped can be tried again; an error when it can't.
  Task<Result<void>> clear_way(Guard guard, std::string key, Buckets::Ref& ref, CallContext context);

  // Takes the data's ownership from the sink, or gives it up, as the outcome demands. `index_pool`: the bucket's
  // when the sink was made.
  Task<Result<ObjectInfo>> commit_put(std::string bucket, control::PoolId index_pool, std::string key, DataSink& sink,
                                      Writer::Commit commit, Encryption encryption, CallContext context);
  Task<Result<ObjectInfo>> commit_copy(std::string bucket, control::PoolId index_pool, std::string key,
                                       SharedCopy& copy, Writer::Commit commit, CallContext context);
  // Gives the version a hold on its unshared data, and adds the hold `copy` (copies/holds.h). Blocked by Guard::record:
  // the version has changed since.
  Task<Outcome> share_data(const Found& source, DataId copy, CallContext context);
  Task<Result<Removed>> remove(std::string bucket, ObjectName name, WriteConditions conditions, CallContext context);
  Task<Result<ObjectInfo>> update(std::string bucket, ObjectName name, ObjectEdit edit, CallContext context);
  // A copy of a version's data in another pool.
  struct Copy {
    DataId original;
    Destination destination;
    DataRef data{};
    std::optional<std::string> table{};  // as in Replacement
  };
  // Makes the version refer to the copy, and queues the original for deletion. Blocked by Guard::record: the version,
  // or its destination, has changed since.
  Task<Outcome> swap_data(std::string bucket, ObjectName name, Copy copy, CallContext context);
  Task<Result<void>> check_quota(std::string bucket, std::string key, uint64_t size, CallContext context);
  Task<Result<VersionId>> reserve_version(std::string bucket, std::string key, CallContext context);
  // How the bucket's usage would change if an object of this size were written now.
  Task<Result<Usage>> growth_of(Buckets::Ref ref, std::string key, uint64_t size, CallContext context);

  // For replication, which names versions by their sequence. None: the key has no such version.
  Task<Result<std::optional<ObjectRecord>>> find_at(std::string bucket, std::string key, uint64_t sequence,
                                                    CallContext context);
  // Changes the version's replication state and marks in one commit, unless `edit` leaves that empty. It may be called
  // more than once, and gets null for a version that is gone.
  using MarkEdit = std::function<void(Commit&, const Buckets::Ref&, ObjectRecord*)>;
  Task<Result<void>> edit_marks(std::string bucket, std::string key, uint64_t sequence, MarkEdit edit,
                                CallContext context);

 private:
  // Also reads the bucket again if the key shows that `ref` is outdated.
  Task<Result<KeyState>> read(Buckets::Ref& ref, const ObjectName& name, CallContext context);
  // The current version. None also if it has expired.
  // Into found.record. False: the key has no current version.
  Task<Result<bool>> read_current(Found& found, const std::string& key, CallContext context);
  Task<Result<void>> read_parts(Found& found, CallContext context);
  bool has_expired(const ObjectRecord& record) const;
  // The version that a request is about, or why there is none.
  Result<ObjectInfo> visible(const KeyState& state, const ObjectName& name) const;
  Result<void> check(const WriteConditions& conditions, const KeyState& state, const ObjectName& name) const;
  // Fails a replacement because of `old`, unless the key only seemed absent because it has moved to another range.
  Task<Outcome> refuse(Buckets::Ref ref, std::string key, const KeyState& old, Error error, CallContext context);
  Replacement replacement_of(std::string key, Writer::Commit commit) const;
  // replace(), until nothing blocks it. `index_pool` is as in commit_put().
  Task<Outcome> replace_in(std::string bucket, control::PoolId index_pool, Replacement& replacement,
                           CallContext context);

  struct Change {
    Commit commit{};
    Usage usage{};
    std::optional<DataId> data{};  // that it refers to for the first time
    bool repeatable = false;       // see Commit::run_repeatable
  };
  // Adds the bucket's conditions and its usage, and commits.
  Task<Outcome> run(Buckets::Ref bucket, std::string_view key, Change change, RetryBudget& budget, CallContext context);
  // True: committed. False: read again and retry.
  Task<Result<bool>> run_or_clear_way(Buckets::Ref& ref, std::string_view key, Change change, uint32_t attempt,
                                      RetryBudget& budget, CallContext context);
  Result<Removed> plan_removal(Change& change, const Buckets::Ref& ref, const KeyState& state, const ObjectName& name,
                               const WriteConditions& conditions, const Origin* origin) const;
  // Adds the replacement's version to the change. False: it is an import that the key has already.
  Result<bool> plan_version(Change& change, const Buckets::Ref& ref, const KeyState& old,
                            Replacement& replacement) const;

  // In replication/imports.cc, as are find_at() and edit_marks().
  Task<Result<KeyState>> read_at(Buckets::Ref& ref, std::string key, uint64_t sequence, CallContext context);
  // `state` has been retargeted to the import's sequence. Returns as plan_version().
  Result<bool> plan_import(Change& change, const Buckets::Ref& ref, const KeyState& state, ObjectRecord& record,
                           std::string_view key, const ImportedVersion& imported) const;
  Task<Result<Removed>> import_marker(std::string bucket, std::string key, ImportedVersion imported,
                                      CallContext context);

  Core& core_;
  IndexRouter& router_;
  Session& session_;
  UsageCounters& usage_;
  Quotas& quotas_;
};

}  // namespace cairn::object
