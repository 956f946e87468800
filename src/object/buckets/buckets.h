// Buckets: the directory in the system group, each bucket's own state in its group, and a cache of names.
//
// Creating and removing touch two groups, so each is a sequence of steps of which one decides, and what a crash leaves
// half done is finished by whoever meets it:
//
//   create   put b/ in the bucket's group, then (decides) B/ in the system group.
//            Left behind by a crash: a b/ that no B/ names. Harmless; the sweep deletes it.
//   remove   freeze the bucket, see that it is empty, then (decides) delete b/ and queue what is left of uploads, then
//            delete B/. Left behind: a B/ without b/. Whoever meets it deletes it.
//
// A removed bucket's name may come back with another id. Writers notice by the condition on b/; readers that find
// nothing under a cached id ask again before they say so.
//
// The configuration stands beside b/, in c/, and b/ has its revision. Commits require b/ to be what they have read, so
// each follows the configuration at the moment when it takes effect.
#pragma once

#include <map>
#include <string>

#include "control/placement.h"
#include "object/commits/commit.h"
#include "object/core.h"
#include "object/index/repair.h"
#include "object/records.h"

namespace cairn::object {

class Buckets {
 public:
  explicit Buckets(Core& core) : core_(core), repair_(core) {}

  struct State {
    BucketRecord record;
    std::string bytes;  // of the record
    BucketPtr bucket;
    control::PoolId pool;
    uint64_t config_revision = 0;  // of `bucket`
    uint64_t loss = 0;             // IndexRepair::loss_of when `bucket` was read
  };
  // A range of a bucket's index. From this class always the first, whose id is the bucket's; see IndexRouter.
  struct Ref {
    Id128 id;
    engine::GroupId group;
    std::shared_ptr<const State> state{};

    const BucketConfig& config() const { return state->bucket->config; }
    Id128 bucket_id() const { return state->bucket->id; }
    const IndexRange& range() const { return state->record.range; }
    bool is_split() const { return id != bucket_id() || !range().next.is_zero(); }
    // Whether what was read through `other` would have been read the same through this one.
    bool reads_like(const Ref& other) const {
      return id == other.id && state->config_revision == other.state->config_revision;
    }
    // If not, see IndexRouter::prepare_write.
    bool takes_writes(std::string_view key) const {
      return !range().is_moving(key) && state->record.revision == state->config_revision;
    }
  };
  // From the cache, or as fresh(). Reason::no_bucket.
  Task<Result<Ref>> resolve(std::string name, CallContext context);
  // As the system group has it now; true when `ref` was outdated and has been replaced.
  Task<Result<bool>> refresh(std::string name, Ref& ref, CallContext context);
  void forget(const std::string& name) { cache_.erase(name); }

  Task<Result<BucketInfo>> create(BucketInfo info, BucketConfig config, CallContext context);
  // See ObjectStore::update_bucket. Errors also: Reason::bucket_uncounted, when versioning is to begin and the usage
  // doesn't cover all keys yet.
  Task<Result<BucketPtr>> update(std::string name, ObjectStore::BucketEdit edit, CallContext context) {
    return change(std::move(name), std::move(edit), false, context);
  }
  // See ObjectStore::convert_bucket and conversion_of.
  Task<Result<BucketPtr>> convert(std::string name, std::string pool, CallContext context);
  Task<Result<std::optional<ConversionProgress>>> conversion_of(std::string name, CallContext context);
  Task<Result<BucketInfo>> head(std::string name, CallContext context);
  Task<Result<void>> remove(std::string name, CallContext context);
  Task<Result<std::vector<BucketInfo>>> list(CallContext context);
  // Brings the directory's entry up to date with the bucket's user and data pool.
  Task<Result<void>> publish(Ref ref, CallContext context);

  // In lost_buckets.cc. See ObjectStore::remove_lost_bucket.
  Task<Result<void>> remove_lost(std::string name, CallContext context);
  // Gives a bucket that has objects its entry in the directory again, if the name is free.
  Task<Result<void>> restore_entry(BucketRecord record, CallContext context);
  IndexRepair& repair() { return repair_; }

 private:
  struct Cached {
    Ref ref;
    Time until;  // of the name
    Time state_until;
  };
  struct Found {
    BucketRecord record;
    std::string bytes;
  };
  // Reads the state in the bucket's group. None: the bucket has been removed.
  Task<Result<std::optional<Ref>>> load(std::string name, Id128 id, Time name_until, CallContext context);
  // Null: it has been changed or removed since the record was read.
  Task<Result<BucketPtr>> load_config(const BucketRecord& record, CallContext context);
  // Adds the condition that keeps a user from having two buckets that Swift would call by one name.
  Task<Result<void>> guard_container_name(Commit& commit, const BucketInfo& info, CallContext context);
  Task<Result<BucketPtr>> change(std::string name, ObjectStore::BucketEdit edit, bool converts, CallContext context);
  static bool protects_objects(const BucketConfig& config);
  // False: the directory has changed meanwhile.
  Task<Result<bool>> mark_protected(Ref ref, CallContext context);
  Task<Result<std::optional<Found>>> find(std::string name, CallContext context);
  // Also sees that the bucket's own state is there, and removes the entry if it isn't.
  Task<Result<std::optional<Found>>> find_whole(std::string name, CallContext context);
  Task<Result<void>> drop_entry(std::string name, std::string bytes, CallContext context, Commit commit = {});
  // Of a bucket without an index. After a loss, `check lost` goes on naming it.
  Task<Result<void>> drop_stale_entry(std::string name, Found found, CallContext context);
  Ref ref_of(const BucketRecord& record) const { return {record.id, core_.client.group_of_key(record.id)}; }

  Core& core_;
  IndexRepair repair_;
  std::map<std::string, Cached> cache_;
};

}  // namespace cairn::object
