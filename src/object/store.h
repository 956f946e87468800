// Store: the ObjectStore over a client::Client.
//
//   object::Store store({.loop = loop, .client = client, .pool = pool, .registry = registry, .wall = wall},
//                       {.owner = node_id, .life = Id128::random(rng)});
//   ...
//   co_await store.close();   // when its writers and readers are gone, before it and the client are destroyed
//
// Making visible is always one conditional batch on the group of the key's range, so any number of Stores may work side
// by side. What they leave behind (replaced and deleted data, finished uploads) is removed by a Janitor (janitor.h), of
// which each reactor runs one, for the groups that it leads.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "object/accounts/access_keys.h"
#include "object/background/bucket_worker.h"
#include "object/buckets/buckets.h"
#include "object/commits/session.h"
#include "object/core.h"
#include "object/data/uploads.h"
#include "object/directory.h"
#include "object/index/objects.h"
#include "object/object_store.h"
#include "object/placement/converter.h"

namespace cairn::object {

class ReplicationService;

// A batch that completes an upload holds this many parts with room to spare.
inline constexpr uint32_t kMaxParts = 10'000;

class Store final : public ObjectStore {
 public:
  // All outlive the store.
  struct Context {
    Loop& loop;
    client::Client& client;
    mem::Pool& pool;
    Registry& registry;
    const WallClock& wall;
    erasure::Stripes* stripes = nullptr;
  };
  Store(Context context, Identity identity);
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;
  // Closed before.
  ~Store() override;

  // Lifecycle rules, expiry, events, index splits, conversions and replication, for the groups that this reactor leads.
  // Once.
  void start_worker(BucketWorker::Options options);
  // Ends background work (what it had to delete is left to a sweep) and the write session.
  Task<void> close();

  std::vector<std::string> pools() const override;
  std::vector<std::string> storage_classes() const override;
  Task<Result<BucketInfo>> add_bucket(BucketInfo info, BucketConfig config, CallContext context) override;
  Task<Result<BucketPtr>> find_bucket(std::string name, CallContext context) override;
  Task<Result<BucketPtr>> update_bucket(std::string name, BucketEdit edit, CallContext context) override;
  Task<Result<BucketPtr>> convert_bucket(std::string name, std::string pool, CallContext context) override {
    return buckets_.convert(std::move(name), std::move(pool), context);
  }
  Task<Result<std::optional<ConversionProgress>>> conversion_of(std::string name, CallContext context) override {
    return buckets_.conversion_of(std::move(name), context);
  }
  Task<Result<Usage>> usage(std::string name, CallContext context) override;
  Task<Result<uint64_t>> index_ranges(std::string name, CallContext context) override;
  Task<Result<void>> check_quota(std::string bucket, std::string key, uint64_t size, CallContext context) override;
  Task<Result<BucketInfo>> head_bucket(std::string name, CallContext context) override;
  Task<Result<void>> remove_bucket(std::string name, CallContext context) override;
  Task<Result<void>> remove_lost_bucket(std::string name, CallContext context) override {
    return buckets_.remove_lost(std::move(name), context);
  }
  Task<Result<std::vector<BucketInfo>>> list_buckets(CallContext context) override;

  Task<Result<std::unique_ptr<Writer>>> put(std::string bucket, std::string key, CallContext context) override;
  Task<Result<VersionId>> reserve_version(std::string bucket, std::string key, CallContext context) override {
    return objects_.reserve_version(std::move(bucket), std::move(key), context);
  }
  Task<Result<ObjectInfo>> head(std::string bucket, ObjectName name, CallContext context) override;
  Task<Result<void>> check_segments(Paths segments, CallContext context) override;
  Task<Result<std::unique_ptr<Reader>>> open(std::string bucket, ObjectName name, RangeChooser* chooser,
                                             CallContext context) override;
  Task<Result<Removed>> remove(std::string bucket, ObjectName name, WriteConditions conditions,
                               CallContext context) override;
  Task<Result<ListResult>> list(std::string bucket, ListQuery query, CallContext context) override;
  Task<Result<ListResult>> list_versions(std::string bucket, ListQuery query, CallContext context) override;
  Task<Result<ObjectInfo>> update_object(std::string bucket, ObjectName name, ObjectEdit edit,
                                         CallContext context) override;

  Task<Result<std::string>> create_upload(std::string bucket, std::string key, UploadOptions options,
                                          CallContext context) override;
  Task<Result<UploadOptions>> head_upload(std::string bucket, std::string key, std::string upload_id,
                                          CallContext context) override;
  Task<Result<std::unique_ptr<Writer>>> put_part(std::string bucket, std::string key, std::string upload_id,
                                                 uint32_t number, CallContext context) override;
  Task<Result<PartList>> list_parts(std::string bucket, std::string key, std::string upload_id, uint32_t after,
                                    size_t limit, CallContext context) override;
  Task<Result<ObjectInfo>> complete_upload(std::string bucket, std::string key, std::string upload_id,
                                           Completion completion, CallContext context) override;
  Task<Result<void>> abort_upload(std::string bucket, std::string key, std::string upload_id,
                                  CallContext context) override;
  Task<Result<UploadList>> list_uploads(std::string bucket, UploadQuery query, CallContext context) override;

  Task<Result<void>> put_access_key(AccessKey key, CallContext context) override;
  Task<Result<AccessKey>> get_access_key(std::string access_key, CallContext context) override;
  Task<Result<void>> remove_access_key(std::string access_key, CallContext context) override;
  Task<Result<std::vector<AccessKey>>> list_access_keys(CallContext context) override;
  Result<void> use_access_key(const AccessKey& key) override { return access_keys_.use(key); }
  Directory& directory() override { return directory_; }
  Replication* replication() override;

 private:
  Task<Result<std::unique_ptr<Reader>>> read_stored(std::string bucket, ObjectName name, Objects::Found& found,
                                                    ByteRange range, CallContext context);
  // After a listing of `first`. True: it must be repeated, with the bucket as `first` has it now.
  Task<Result<bool>> must_list_again(Buckets::Ref& first, bool was_empty, CallContext context);

  Metrics metrics_;
  Scope background_;
  Core core_;
  Buckets buckets_;
  IndexRouter router_;
  Session session_;
  Directory directory_;
  UsageCounters usage_;
  Quotas quotas_;
  Objects objects_;
  Uploads uploads_;
  AccessKeys access_keys_;
  DataMover mover_{core_, session_, objects_};
  std::optional<Converter> converter_;
  std::optional<BucketWorker> worker_;
  std::unique_ptr<ReplicationService> replication_;
};

}  // namespace cairn::object
