#include "object/lost_objects.h"

#include <algorithm>
#include <utility>

#include "kv/prefix_store.h"
#include "object/groups.h"
#include "object/keys.h"
#include "object/small_data.h"

namespace cairn::object {
namespace {

Id128 bucket_of(std::string_view stored) {
  Id128 bucket;
  for (size_t i = 0; i < bucket.bytes.size(); ++i) {
    bucket.bytes[i] = static_cast<uint8_t>(stored[keys::kObjects.size() + i]);
  }
  return bucket;
}

}  // namespace

Task<Result<void>> LostObjects::list_buckets() {
  std::string begin(keys::kBuckets);
  const std::string end = kv::prefix_end(begin);
  for (bool more = true; more;) {
    kv::ScanOptions options{.begin = begin, .end = end};
    CO_TRY(const auto page, co_await base_.client.kv_scan(base_.client.system_group(), std::move(options), context_));
    for (const kv::KeyValue& item : page.items) {
      CO_TRY(const auto record, BucketRecord::decode(item.value));
      buckets_[record.id] = item.key.substr(keys::kBuckets.size());
    }
    more = page.more;
    if (more) begin = page.items.back().key + '\0';
  }
  co_return Result<void>{};
}

Task<Result<LostReport>> LostObjects::find() {
  CO_TRY(co_await list_buckets());
  CO_TRY(co_await require_index_groups(base_, context_));
  do {
    CO_TRY(range_, co_await ChunkRange::list(base_, after_, last_chunk(), range_chunks_,
                                             ChunkRange::Missing::has_no_chunks, context_));
    for (uint32_t number = 0; number < base_.client.group_count(); ++number) {
      const engine::GroupId group(number);
      Result<void> done = co_await look_at_group(group, keys::kObjects);
      if (done) done = co_await look_at_group(group, keys::kVersions);
      if (client::out_of_service(done.code())) {
        if (is_first_range()) ++report_.hidden_groups;
      } else if (!done) {
        co_return done.error();
      }
    }
    after_ = range_.last;
  } while (!range_.end);
  co_return std::move(report_);
}

Task<Result<void>> LostObjects::look_at_group(engine::GroupId group, std::string_view space) {
  std::string begin(space);
  const std::string end = kv::prefix_end(begin);
  for (bool more = true; more;) {
    kv::ScanOptions options{.begin = begin, .end = end};
    CO_TRY(auto page, co_await base_.client.kv_scan(group, std::move(options), context_));
    more = page.more;
    if (more) begin = page.items.back().key + '\0';
    for (kv::KeyValue& item : page.items) {
      CO_TRY(co_await look_at(group, std::move(item.key), std::move(item.value)));
    }
    co_await base_.loop.yield();
  }
  co_return Result<void>{};
}

Task<Result<std::optional<std::vector<DataRef>>>> LostObjects::runs_of(engine::GroupId group, Id128 bucket,
                                                                       ObjectRecord record) {
  using Runs = std::vector<DataRef>;
  if (record.part_count == 0) co_return std::optional(Runs{record.data});
  CO_TRY(const auto bytes, co_await base_.client.kv_get(group, keys::table(bucket, record.data.id), context_));
  if (!bytes) co_return std::optional<Runs>();
  CO_TRY(const auto table, PartTable::decode(*bytes));
  Runs runs;
  runs.reserve(table.parts.size());
  for (const TablePart& part : table.parts) runs.push_back(part.data);
  co_return std::optional(std::move(runs));
}

std::optional<engine::ChunkId> LostObjects::missing_chunk(const DataRef& run) const {
  // Only what is in the range: the ids of a run's chunks follow each other.
  for (uint32_t number = 0; number < run.chunk_count(); ++number) {
    const engine::ChunkId chunk = run.id.chunk(number);
    if (chunk <= after_) continue;
    if (chunk > range_.last) break;
    if (!std::ranges::binary_search(range_.chunks, chunk)) return chunk;
  }
  return std::nullopt;
}

Task<Result<bool>> LostObjects::is_small_lost(engine::GroupId group, Id128 bucket, const ObjectRecord& record) {
  const auto bytes = co_await base_.client.kv_get(group, keys::small_data(bucket, record.data.id), context_);
  if (!bytes && bytes.code() != Errc::corrupt) co_return bytes.error();
  co_return !bytes || !*bytes || !check_small_data(record, **bytes);
}

Task<Result<bool>> LostObjects::is_lost(engine::GroupId group, Id128 bucket, const ObjectRecord& record) {
  if (record.beside_crc) {
    if (!is_first_range()) co_return false;
    co_return co_await is_small_lost(group, bucket, record);
  }
  CO_TRY(const auto runs, co_await runs_of(group, bucket, record));
  if (!runs) co_return false;
  for (const DataRef& run : *runs) {
    const auto chunk = missing_chunk(run);
    if (!chunk) continue;
    // Written after the chunks were listed, or gone since the records were.
    const auto read = co_await base_.client.chunk_read(*chunk, 0, 1, context_);
    if (read.code() == Errc::not_found || client::out_of_service(read.code())) co_return true;
  }
  co_return false;
}

Task<Result<void>> LostObjects::look_at(engine::GroupId group, std::string stored_key, std::string value) {
  CO_TRY(const auto record, ObjectRecord::decode(value));
  const Id128 bucket = bucket_of(stored_key);
  const std::optional<std::string> version_of = keys::key_of_version(stored_key);
  if (record.delete_marker) co_return Result<void>{};
  if (version_of) {
    // The current version stands in both places.
    CO_TRY(const auto current, co_await base_.client.kv_get(group, keys::object(bucket, *version_of), context_));
    if (current == value) co_return Result<void>{};
  }
  if (is_first_range()) ++report_.objects;
  if (known_.contains(record.data.id)) co_return Result<void>{};
  CO_TRY(const bool lost, co_await is_lost(group, bucket, record));
  if (!lost) co_return Result<void>{};
  CO_TRY(const auto now, co_await base_.client.kv_get(group, stored_key, context_));
  if (now != value) co_return Result<void>{};
  ++report_.lost;
  if (!range_.end || !is_first_range()) known_.insert(record.data.id);
  if (report_.names.size() < LostReport::kMaxNames) {
    const auto name = buckets_.find(bucket);
    report_.names.push_back({.bucket = name == buckets_.end() ? bucket.to_string() : name->second,
                             .key = version_of.value_or(std::string(keys::key_of_object(stored_key))),
                             .version = version_of ? format_version(record.version()) : ""});
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
