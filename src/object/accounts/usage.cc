#include "object/accounts/usage.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/reason.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/commits/freeze.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/records/record_fields.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxBucketsWithCounters = 10'000;
constexpr int64_t kIdleCounterNs = seconds(60).ns;
// Between two pages of a count, for the writers that the freeze has held back.
constexpr Duration kCountingPause = milliseconds(5);

std::string encode_usage(const Usage& usage, int64_t unix_ns) {
  proto::Usage message;
  message.set_objects(usage.objects);
  message.set_bytes(usage.bytes);
  message.set_versions(usage.versions);
  message.set_version_bytes(usage.version_bytes);
  message.set_uploads(usage.uploads);
  message.set_upload_bytes(usage.upload_bytes);
  message.set_written_unix_ns(unix_ns);
  return seal(RecordType::usage, message);
}

struct StoredUsage {
  Usage usage;
  int64_t written_unix_ns = 0;
};

Result<StoredUsage> decode_usage(std::string_view bytes) {
  TRY(const auto in, unseal<proto::Usage>(RecordType::usage, "usage record", bytes));
  return StoredUsage{{in.objects(), in.bytes(), in.versions(), in.version_bytes(), in.uploads(), in.upload_bytes()},
                     in.written_unix_ns()};
}

// The record that others are merged into. It is the bucket's first, and differs after each merge.
std::string merged_usage_key(Id128 bucket) { return keys::usage(bucket, Id128{}); }

Task<Result<void>> add_to_merged(Core& core, Commit& commit, Buckets::Ref bucket, Usage change, CallContext context) {
  CO_TRY(auto bytes, co_await core.client.kv_get(bucket.group, merged_usage_key(bucket.id), core.call(context)));
  StoredUsage merged;
  if (bytes) {
    CO_TRY(merged, decode_usage(*bytes));
  }
  merged.usage += change;
  commit.require_unchanged(Guard::usage, merged_usage_key(bucket.id), std::move(bytes));
  commit.put(merged_usage_key(bucket.id), encode_usage(merged.usage, merged.written_unix_ns + 1));
  co_return Result<void>{};
}

// Shortens the span to about a page of records. Those of one key stay together.
Task<Result<std::string>> end_of_page(const Core& core, const StoredRange& range, KeySpan span, CallContext context) {
  for (const std::string_view tag : {keys::kObjects, keys::kVersions, keys::kUploads}) {
    kv::ScanOptions options = keys_between(tag, range.record.id, span.begin, span.end);
    options.keys_only = true;
    client::KeyPager pages(core.client, range.group, std::move(options));
    if (!pages.more()) continue;
    CO_TRY(const auto items, co_await pages.next(core.call(context)));
    if (pages.more()) span.end = keys::key_at(items.back().key) + '\0';
  }
  co_return std::move(span.end);
}

Task<Result<Usage>> count_uploads(const Core& core, const StoredRange& range, KeySpan span, CallContext context) {
  Usage found;
  const kv::ScanOptions options = keys_between(keys::kUploads, range.record.id, span.begin, span.end);
  for (client::KeyPager pages(core.client, range.group, options); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core.call(context)));
    for (const kv::KeyValue& item : items) {
      CO_TRY(const UploadRecord upload, UploadRecord::decode(item.value));
      if (!upload.counted) continue;
      const std::optional<keys::UploadKey> name = keys::parse_upload(item.key);
      if (!name) co_return Error(Errc::corrupt, "an upload record with a malformed key");
      CO_TRY(const int64_t bytes, co_await UsageCounters::bytes_of_parts(core, range.record.id, name->upload, context));
      found += {.uploads = 1, .upload_bytes = bytes};
    }
  }
  co_return found;
}

Task<Result<Usage>> count_keys(const Core& core, const StoredRange& range, KeySpan span, CallContext context) {
  CO_TRY(Usage found, co_await count_uploads(core, range, span, context));
  std::set<std::string> versioned;  // their current version is stored twice
  for (const std::string_view tag : {keys::kVersions, keys::kObjects}) {
    const kv::ScanOptions options = keys_between(tag, range.record.id, span.begin, span.end);
    for (client::KeyPager pages(core.client, range.group, options); pages.more();) {
      CO_TRY(const auto items, co_await pages.next(core.call(context)));
      for (const kv::KeyValue& item : items) {
        CO_TRY(const ObjectRecord object, ObjectRecord::decode(item.value));
        if (object.delete_marker) continue;
        const auto size = static_cast<int64_t>(object.data.size);
        const std::string key = keys::key_at(item.key);
        if (tag == keys::kVersions) versioned.insert(key);
        if (tag == keys::kObjects) found += {.objects = 1, .bytes = size};
        if (tag == keys::kVersions || !versioned.contains(key)) found += {.versions = 1, .version_bytes = size};
      }
    }
  }
  co_return found;
}

}  // namespace

UsageCounters::Pending UsageCounters::add_to(Commit& commit, Id128 bucket, const Usage& change) {
  Pending pending;
  if (const auto idle = idle_.find(bucket); idle != idle_.end() && !idle->second.empty()) {
    pending.before = std::move(idle->second.back());
    idle->second.pop_back();
  } else {
    pending.before = {.bucket = bucket, .key = keys::usage(bucket, Id128::random(core_.loop.rng()))};
  }
  pending.after = {.bucket = bucket, .key = pending.before.key, .value = pending.before.value};
  pending.after.value += change;
  pending.after.bytes = encode_usage(pending.after.value, core_.wall.unix_ns());
  if (pending.before.bytes) commit.require_unchanged(Guard::usage, pending.before.key, pending.before.bytes);
  commit.put(pending.after.key, *pending.after.bytes);
  return pending;
}

void UsageCounters::finish(Pending pending, const std::optional<Guard>& blocked) {
  if (idle_.size() >= kMaxBucketsWithCounters) idle_.clear();
  std::vector<Counter>& idle = idle_[pending.before.bucket];
  if (blocked == Guard::usage) {
    idle.clear();  // The others have been idle for longer.
  } else {
    idle.push_back(std::move(blocked ? pending.before : pending.after));
  }
}

Task<Result<Usage>> UsageCounters::read(Buckets::Ref bucket, CallContext context) {
  context.bucket = bucket.bucket_id();
  while (!bucket.state->record.counted && bucket.range() == IndexRange()) {
    CO_TRY(co_await count_page({bucket.state->record, bucket.state->bytes, bucket.group}, context));
    CO_TRY(co_await buckets_.refresh(bucket.state->record.info.name, bucket, context));
  }
  Usage sum;
  for (Id128 id = bucket.bucket_id(); !id.is_zero();) {
    CO_TRY(const Usage part, co_await sum_of_range(id, context));
    sum += part;
    CO_TRY(const StoredRange range, co_await read_linked_range(core_, bucket.bucket_id(), id, core_.call(context)));
    id = range.record.range.next;
  }
  // Ranges are read one after the other, so an object's removal may have been seen without its creation.
  for (int64_t* count : {&sum.objects, &sum.bytes, &sum.versions, &sum.version_bytes, &sum.uploads, &sum.upload_bytes})
    *count = std::max<int64_t>(*count, 0);
  co_return sum;
}

Task<Result<Usage>> UsageCounters::sum_of_range(Id128 range, CallContext context) {
  const Buckets::Ref bucket{range, core_.client.group_of_key(range)};
  const std::string prefix = keys::usage_prefix(bucket.id);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    Usage sum;
    std::optional<std::string> merged;
    size_t page_count = 0;
    for (client::KeyPager pages(core_.client, bucket.group, keys::starting_with(prefix)); pages.more(); ++page_count) {
      CO_TRY(const auto items, co_await pages.next(core_.call(context)));
      for (const kv::KeyValue& item : items) {
        CO_TRY(const StoredUsage stored, decode_usage(item.value));
        sum += stored.usage;
        if (item.key == merged_usage_key(bucket.id)) merged = item.value;
      }
    }
    if (page_count == 1) co_return sum;
    // A merge between two pages would hide records.
    CO_TRY(const auto now,
           co_await core_.client.kv_get(bucket.group, merged_usage_key(bucket.id), core_.call(context)));
    if (now == merged) co_return sum;
  }
  co_return Error(Errc::busy, "the bucket's usage changes too often to be read");
}

Task<Result<int64_t>> UsageCounters::bytes_of_parts(const Core& core, Id128 range, Id128 upload, CallContext context) {
  const kv::ScanOptions parts = keys::starting_with(keys::part_prefix(range, upload));
  int64_t bytes = 0;
  for (client::KeyPager pages(core.client, core.client.group_of_key(range), parts); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core.call(context)));
    for (const kv::KeyValue& item : items) {
      CO_TRY(const PartRecord part, PartRecord::decode(item.value));
      bytes += static_cast<int64_t>(part.data.size);
    }
  }
  co_return bytes;
}

Task<Result<void>> UsageCounters::count_page(StoredRange range, CallContext context) {
  BucketRecord& record = range.record;
  KeySpan span{std::max(record.counted_below, record.range.begin), record.range.end};
  CO_TRY(span.end, co_await end_of_page(core_, range, span, context));
  Freeze freeze(core_, range.group, record.id);
  CO_TRY(const auto refused, co_await freeze.try_take(Guard::bucket, keys::bucket_state(record.id), context));
  if (refused == Guard::bucket) co_return Error(Errc::not_found, Reason::no_bucket, "bucket");
  if (refused) co_return co_await thaw_range(core_, range.bucket(), record.id, context);
  CO_TRY(Usage found, co_await count_keys(core_, range, span, context));
  if (record.counted_below.empty()) {
    CO_TRY(const Usage old, co_await sum_of_range(record.id, context));
    found += -old;
  }
  record.counted = span.end == record.range.end;
  record.counted_below = record.counted ? "" : span.end;
  Commit commit;
  range.require_unchanged(commit);
  commit.put(keys::bucket_state(record.id), record.encode());
  CO_TRY(co_await add_to_merged(core_, commit, {record.id, range.group}, found, context));
  freeze.end_with(commit);
  CO_TRY(const auto blocked,
         co_await commit.run_repeatable(core_, range.group, mem::Purpose::internal, context.deadline));
  if (blocked) co_await freeze.thaw(context);
  if (!record.counted) CO_TRY(co_await core_.loop.sleep(kCountingPause, context.cancel));
  co_return Result<void>{};
}

Task<Result<void>> UsageCounters::merge(Buckets::Ref bucket, CallContext context) {
  const kv::ScanOptions options{.begin = merged_usage_key(bucket.id) + '\0',
                                .end = kv::prefix_end(keys::usage_prefix(bucket.id))};
  for (client::KeyPager pages(core_.client, bucket.group, options); pages.more();) {
    CO_TRY(auto items, co_await pages.next(core_.call(context)));
    Commit commit;
    commit.require_present(Guard::bucket, keys::bucket_state(bucket.id));
    Usage sum;
    size_t merged = 0;
    for (kv::KeyValue& item : items) {
      CO_TRY(const StoredUsage stored, decode_usage(item.value));
      if (core_.wall.unix_ns() - stored.written_unix_ns < kIdleCounterNs) continue;
      sum += stored.usage;
      commit.require_unchanged(Guard::usage, item.key, std::move(item.value));
      commit.erase(std::move(item.key));
      ++merged;
    }
    if (merged == 0) continue;
    CO_TRY(co_await add_to_merged(core_, commit, bucket, sum, context));
    // Blocked: one of them is in use after all. The next pass merges the others.
    CO_TRY(co_await commit.run(core_.client, bucket.group, mem::Purpose::internal, context.deadline));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
