#include "object/store.h"

#include <fmt/core.h>

#include "base/reason.h"
#include "object/data/stored_reader.h"
#include "object/data/writers.h"
#include "object/encryption/decrypting_reader.h"
#include "object/index/listing.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/losses/loss_watch.h"
#include "object/losses/upload_check.h"
#include "object/placement/groups.h"
#include "object/replication/service.h"
#include "object/small_data.h"
#include "object/versions/version_listing.h"

namespace cairn::object {
namespace {

Result<void> check_key(const std::string& key) {
  if (!key.empty() && key.size() <= keys::kMaxObjectKey) return {};
  return key.empty() ? Error(Errc::invalid_argument, "the key is empty")
                     : Error(Errc::too_large, "the key is too long");
}

}  // namespace

Store::Store(Context context, Identity identity)
    : metrics_(context.registry),
      background_(context.loop),
      core_{{.loop = context.loop,
             .client = context.client,
             .wall = context.wall,
             .background = background_,
             .stripes = context.stripes},
            context.pool,
            metrics_,
            identity},
      buckets_(core_),
      router_(core_, buckets_),
      session_(core_),
      directory_(core_),
      usage_(core_, buckets_),
      quotas_(core_, buckets_, usage_, directory_),
      objects_(core_, router_, session_, usage_, quotas_),
      uploads_(core_, router_, session_, objects_, usage_, quotas_),
      access_keys_(core_),
      replication_(std::make_unique<ReplicationService>(core_, *this, buckets_, objects_, context.registry)) {}

Store::~Store() = default;

void Store::start_worker(BucketWorker::Options options) {
  core_.index_limits = options.index_limits;
  converter_.emplace(core_, *this, buckets_, mover_, options.local_groups, options.may_lack_writes);
  if (options.replication.remotes != nullptr) replication_->start(options.replication, options.local_groups);
  worker_.emplace(core_, *this, buckets_, usage_, std::move(options));
}

Replication* Store::replication() { return replication_.get(); }

Task<void> Store::close() {
  co_await background_.close();
  co_await session_.close();
}

std::vector<std::string> Store::pools() const { return pool_names(core_.client.map()); }
std::vector<std::string> Store::storage_classes() const {
  std::vector<std::string> classes;
  for (const control::PoolEntry& pool : core_.client.map().pools)
    classes.insert(classes.end(), pool.storage_classes.begin(), pool.storage_classes.end());
  return classes;
}
Task<Result<BucketInfo>> Store::add_bucket(BucketInfo info, BucketConfig config, CallContext context) {
  return buckets_.create(std::move(info), std::move(config), context);
}
Task<Result<BucketPtr>> Store::find_bucket(std::string name, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(std::move(name), context));
  co_return ref.state->bucket;
}
Task<Result<BucketPtr>> Store::update_bucket(std::string name, BucketEdit edit, CallContext context) {
  Result<BucketPtr> updated = co_await buckets_.update(name, edit, context);
  if (updated.reason() != Reason::bucket_uncounted) co_return updated;
  // An uncounted bucket must be counted before it has noncurrent versions.
  CO_TRY(co_await usage(name, context));
  co_return co_await buckets_.update(std::move(name), std::move(edit), context);
}
Task<Result<Usage>> Store::usage(std::string name, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(std::move(name), context));
  co_return co_await usage_.read(ref, context);
}
Task<Result<uint64_t>> Store::index_ranges(std::string name, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(std::move(name), context));
  CO_TRY(const auto ids, co_await ranges_from(core_, ref.id, core_.call(context)));
  co_return ids.size();
}
Task<Result<void>> Store::check_quota(std::string bucket, std::string key, uint64_t size, CallContext context) {
  return objects_.check_quota(std::move(bucket), std::move(key), size, context);
}
Task<Result<BucketInfo>> Store::head_bucket(std::string name, CallContext context) {
  return buckets_.head(std::move(name), context);
}
Task<Result<void>> Store::remove_bucket(std::string name, CallContext context) {
  return buckets_.remove(std::move(name), context);
}
Task<Result<std::vector<BucketInfo>>> Store::list_buckets(CallContext context) { return buckets_.list(context); }

Task<Result<std::unique_ptr<Writer>>> Store::put(std::string bucket, std::string key, CallContext context) {
  CO_TRY(check_key(key));
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  CO_TRY(const DataId data, co_await session_.new_data(ref.state->pool, context));
  auto writer = std::make_unique<ObjectWriter>(core_, session_, objects_, directory_, data, ref, std::move(bucket),
                                               std::move(key), context);
  if (ref.config().encryption.mode != EncryptionMode::none && !context.chooses_encryption)
    CO_TRY(co_await writer->encrypt(ref.config().encryption));
  co_return writer;
}

Task<Result<ObjectInfo>> Store::head(std::string bucket, ObjectName name, CallContext context) {
  CO_TRY(auto found, co_await objects_.find(std::move(bucket), std::move(name), context));
  co_return std::move(found->info);
}

Task<Result<void>> Store::check_segments(Paths segments, CallContext context) {
  constexpr size_t kRunsPerCheck = 10'000;
  const bool after_loss = (co_await may_have_lost_objects(core_, core_.call(context))).value_or(true);
  const UploadCheck level = after_loss ? UploadCheck::all_chunks : UploadCheck::corruption;
  for (size_t next = 0; next < segments.size();) {
    std::vector<DataRef> runs;
    std::vector<size_t> segment_of_run;
    for (; next < segments.size() && runs.size() < kRunsPerCheck; ++next) {
      CO_TRY(const auto found, co_await objects_.find(segments[next].first, segments[next].second, context));
      std::ranges::move(found->runs(), std::back_inserter(runs));
      segment_of_run.resize(runs.size(), next);
    }
    CO_TRY(const auto lost, co_await find_lost_run(&core_, std::move(runs), level, core_.call(context)));
    if (!lost) continue;
    const std::string& key = segments[segment_of_run[*lost]].second;
    co_return Error(Errc::condition_failed, "The data of segment '" + key + "' is lost; upload it again.");
  }
  co_return Result<void>();
}

Task<Result<std::unique_ptr<Reader>>> Store::open(std::string bucket, ObjectName name, RangeChooser* chooser,
                                                  CallContext context) {
  CO_TRY(const auto result, co_await objects_.find_to_read(bucket, name, context));
  Objects::Found& found = *result;
  ByteRange range{.offset = 0, .length = found.info.size};
  if (chooser != nullptr) {
    CO_TRY(range, chooser->choose(found.info));
    if (range.offset > found.info.size || range.length > found.info.size - range.offset) {
      co_return Error(Errc::invalid_argument, "the range extends beyond the end of the object");
    }
  }
  if (found.info.encryption.mode == EncryptionMode::none) {
    co_return co_await read_stored(std::move(bucket), std::move(name), found, range, context);
  }
  std::string key;
  if (found.info.encryption.mode != EncryptionMode::customer) {
    Result<std::string> recovered = co_await recover_object_key(directory_, found.info.encryption, context);
    // Unlike a named key, the managed one can't have been removed on purpose.
    if (recovered.code() == Errc::not_found && found.info.encryption.mode == EncryptionMode::managed)
      core_.client.note_lost_data();
    CO_TRY(key, std::move(recovered));
  }
  found.object_key = key;
  Layout layout = found.parts ? Layout(*found.parts) : Layout(found.record.data);
  CO_TRY(auto stored, co_await read_stored(std::move(bucket), std::move(name), found, range, context));
  co_return std::make_unique<DecryptingReader>(std::move(stored), std::move(layout), range.offset, key, core_.pool,
                                               core_.client, context.cancel);
}

Task<Result<std::unique_ptr<Reader>>> Store::read_stored(std::string bucket, ObjectName name, Objects::Found& found,
                                                         ByteRange range, CallContext context) {
  if (found.bytes) {
    co_return std::make_unique<SmallReader>(core_.pool, std::move(found.info), *std::move(found.bytes), range,
                                            context.cancel);
  }
  auto reader = std::make_unique<StoredReader>(core_, std::move(found), range, context);
  reader->set_name(objects_, std::move(bucket), std::move(name));
  const Result<void> begun = co_await reader->begin();
  if (begun) co_return reader;
  if (begun.code() != Errc::not_found) co_return begun.error();
  co_return co_await reader->explain_missing_data();
}

Task<Result<Removed>> Store::remove(std::string bucket, ObjectName name, WriteConditions conditions,
                                    CallContext context) {
  return objects_.remove(std::move(bucket), std::move(name), std::move(conditions), context);
}

Task<Result<ObjectInfo>> Store::update_object(std::string bucket, ObjectName name, ObjectEdit edit,
                                              CallContext context) {
  return objects_.update(std::move(bucket), std::move(name), std::move(edit), context);
}

Task<Result<bool>> Store::must_list_again(Buckets::Ref& first, bool was_empty, CallContext context) {
  const bool was_split = first.is_split();
  if (!was_empty) {
    if (was_split) co_return false;
    CO_TRY(const auto now, co_await read_range(core_, first.id, core_.call(context)));
    if (!now || now->record.range.next.is_zero()) co_return false;
  }
  // Another bucket may have the name by now, or the first split may have moved keys away.
  CO_TRY(const bool changed, co_await buckets_.refresh(first.state->record.info.name, first, context));
  co_return changed || first.is_split() != was_split;
}

Task<Result<ListResult>> Store::list_versions(std::string bucket, ListQuery query, CallContext context) {
  Buckets::Ref ref;
  CO_TRY(co_await buckets_.refresh(std::move(bucket), ref, context));
  for (;;) {
    IndexScan index(core_, router_, ref, context);
    CO_TRY(co_await index.restrict_to(query.within));
    CO_TRY(auto result, co_await object::list_versions(index, query));
    CO_TRY(const bool again, co_await must_list_again(ref, false, context));
    if (!again) co_return result;
  }
}

Task<Result<ListResult>> Store::list(std::string bucket, ListQuery query, CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await buckets_.resolve(std::move(bucket), context));
  for (;;) {
    IndexScan index(core_, router_, ref, context);
    CO_TRY(auto result, co_await list_objects(index, query));
    const bool empty = result.objects.empty() && result.common_prefixes.empty();
    CO_TRY(const bool again, co_await must_list_again(ref, empty, context));
    if (!again) co_return result;
  }
}

Task<Result<std::string>> Store::create_upload(std::string bucket, std::string key, UploadOptions options,
                                               CallContext context) {
  CO_TRY(check_key(key));
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  if (options.encrypt.mode == EncryptionMode::none) options.encrypt = ref.config().encryption;
  CO_TRY(const ObjectKey made,
         co_await make_object_key(core_, directory_, std::exchange(options.encrypt, {}), context));
  options.encryption = made.stored;
  co_return co_await uploads_.create(std::move(bucket), std::move(key), std::move(options), context);
}

Task<Result<ObjectStore::UploadOptions>> Store::head_upload(std::string bucket, std::string key, std::string upload_id,
                                                            CallContext context) {
  CO_TRY(auto found, co_await uploads_.find(std::move(bucket), std::move(key), std::move(upload_id), context));
  found.record.options.initiated_unix_ns = found.record.initiated_unix_ns;
  co_return std::move(found.record.options);
}

Task<Result<std::unique_ptr<Writer>>> Store::put_part(std::string bucket, std::string key, std::string upload_id,
                                                      uint32_t number, CallContext context) {
  if (number == 0 || number > kMaxParts) {
    co_return Error(Errc::invalid_argument, fmt::format("the part number must be from 1 to {}", kMaxParts));
  }
  CO_TRY(auto found, co_await uploads_.find(std::move(bucket), key, std::move(upload_id), context));
  CO_TRY(const DataId data, co_await session_.new_data(found.bucket.state->pool, context));
  ObjectKey upload_key{.stored = found.record.options.encryption};
  if (upload_key.stored.mode != EncryptionMode::none && upload_key.stored.mode != EncryptionMode::customer) {
    CO_TRY(upload_key.key, co_await recover_object_key(directory_, upload_key.stored, context));
  }
  auto writer =
      std::make_unique<PartWriter>(core_, session_, uploads_, data, std::move(found), std::move(key), number, context);
  writer->set_key(upload_key);
  co_return writer;
}

Task<Result<ObjectStore::PartList>> Store::list_parts(std::string bucket, std::string key, std::string upload_id,
                                                      uint32_t after, size_t limit, CallContext context) {
  for (;;) {
    CO_TRY(auto found, co_await uploads_.find(bucket, key, upload_id, context));
    CO_TRY(PartList parts, co_await uploads_.list_parts(found, after, limit, context));
    CO_TRY(const bool moved, co_await router_.relocate(key, found.bucket, context));
    if (!moved) co_return parts;
  }
}

Task<Result<ObjectInfo>> Store::complete_upload(std::string bucket, std::string key, std::string upload_id,
                                                Completion completion, CallContext context) {
  return uploads_.complete(std::move(bucket), std::move(key), std::move(upload_id), std::move(completion), context);
}
Task<Result<void>> Store::abort_upload(std::string bucket, std::string key, std::string upload_id,
                                       CallContext context) {
  return uploads_.abort(std::move(bucket), std::move(key), std::move(upload_id), context);
}

Task<Result<ObjectStore::UploadList>> Store::list_uploads(std::string bucket, UploadQuery query, CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  for (;;) {
    IndexScan index(core_, router_, ref, context);
    CO_TRY(co_await index.restrict_to(query.within));
    CO_TRY(auto result, co_await object::list_uploads(index, query));
    const bool empty = result.uploads.empty() && result.common_prefixes.empty();
    CO_TRY(const bool again, co_await must_list_again(ref, empty, context));
    if (!again) co_return result;
  }
}

Task<Result<void>> Store::put_access_key(AccessKey key, CallContext context) {
  return access_keys_.put(std::move(key), context);
}
Task<Result<ObjectStore::AccessKey>> Store::get_access_key(std::string access_key, CallContext context) {
  return access_keys_.get(std::move(access_key), context);
}
Task<Result<void>> Store::remove_access_key(std::string access_key, CallContext context) {
  return access_keys_.remove(std::move(access_key), context);
}
Task<Result<std::vector<ObjectStore::AccessKey>>> Store::list_access_keys(CallContext context) {
  return access_keys_.list(context);
}

}  // namespace cairn::object
