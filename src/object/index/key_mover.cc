#include "object/index/key_mover.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "client/pagers.h"
#include "kv/batch.h"
#include "object/keys.h"
#include "reactor/parallel.h"

namespace cairn::object {
namespace {

constexpr size_t kMoveBatchBytes = kv::kMaxBatchBytes / 2;
// Small objects and part tables are read one by one.
constexpr size_t kReadsInFlight = 16;

}  // namespace

KeyMover::KeyMover(Core& core, const StoredRange& source)
    : core_(core), id_(source.record.id), group_(source.group), source_(source.record) {}

Task<Result<IndexSize>> KeyMover::copy() {
  ASSERT(!source_.range.target.is_zero());
  ASSERT(!source_.range.moving_begin.empty());
  CO_TRY(co_await read_target());
  CO_TRY(co_await visit_all());
  while (target_->record.range.copied_from != source_.range.moving_begin) {
    target_->record.range.copied_from = source_.range.moving_begin;
    CO_TRY(const bool stored, co_await target_->store(core_, {}, core_.background_call().deadline));
    if (!stored) CO_TRY(co_await read_target());
  }
  co_return size_;
}

Task<Result<void>> KeyMover::erase() {
  ASSERT(!source_.range.moving_begin.empty());
  ASSERT(source_.range.end == source_.range.moving_begin);
  ASSERT(!target_);
  return visit_all();
}

Task<Result<void>> KeyMover::erase_between(Core& core, StoredRange range, std::string begin, std::string end) {
  range.record.range.moving_begin = std::move(begin);
  range.record.range.moving_end = std::move(end);
  KeyMover mover(core, range);
  co_return co_await mover.visit_all();
}

Task<Result<void>> KeyMover::read_target() {
  const Id128 bucket = source_.range.bucket.is_zero() ? id_ : source_.range.bucket;
  CO_TRY(target_, co_await read_linked_range(core_, bucket, source_.range.target, core_.background_call()));
  if (target_->record.range.closed) co_return Error(Errc::condition_failed, "another node has cancelled the step");
  if (target_->record.range.begins_after({source_.range.moving_begin})) co_return Result<void>{};
  co_return Error(Errc::condition_failed, "another node has moved the keys");
}

Task<Result<void>> KeyMover::visit_all() {
  // Erased in this order, a key reads as it was or as absent: KeyState takes its versions from r/ while h/ exists.
  for (const std::string_view tag : {keys::kObjects, keys::kHistories, keys::kVersions, keys::kUploads,
                                     keys::kPendingMarks, keys::kFailedMarks, keys::kRecheckMarks}) {
    const kv::ScanOptions options = keys_between(tag, id_, source_.range.moving_begin, source_.range.moving_end);
    for (client::KeyPager pages(core_.client, group_, options); pages.more();) {
      CO_TRY(auto items, co_await pages.next(core_.background_call()));
      // What a record refers to comes first, or it couldn't be found to erase it after a crash.
      if (tag == keys::kObjects || tag == keys::kVersions) CO_TRY(co_await visit_objects(tag, items));
      for (kv::KeyValue& item : items) {
        if (tag == keys::kUploads) CO_TRY(co_await visit_parts(item.key));
        CO_TRY(co_await move(std::move(item.key), std::move(item.value)));
      }
    }
  }
  co_return co_await flush();
}

Task<Result<void>> KeyMover::visit_objects(std::string_view tag, const std::vector<kv::KeyValue>& items) {
  std::vector<std::string> attached;
  for (const kv::KeyValue& item : items) {
    CO_TRY(const ObjectRecord record, ObjectRecord::decode(item.value));
    if (const int64_t at = record.attributes.delete_at_unix_s; at != 0 && tag == keys::kObjects) {
      kv::Mutation expiry{keys::expiry(at, target_ ? target_->record.id : id_, keys::key_of_object(item.key)), {}};
      if (target_) expiry.value = source_.info.name;
      CO_TRY(co_await add(std::move(expiry)));
    }
    // A current version with a sequence is also in r/.
    if (record.delete_marker || (tag == keys::kObjects && record.sequence != 0)) continue;
    ++size_.versions;
    size_.bytes += static_cast<int64_t>(record.data.size);
    if (record.beside_crc) attached.push_back(keys::small_data(id_, record.data.id));
    if (record.part_count > 0) attached.push_back(keys::table(id_, record.data.id));
  }
  for (size_t at = 0; at < attached.size();) {
    std::vector<kv::Mutation> records;
    while (at < attached.size() && records.size() < kReadsInFlight) records.push_back({std::move(attached[at++]), {}});
    const auto read = [&](size_t i) { return fetch(&records[i]); };
    if (target_) CO_TRY(co_await in_parallel(core_.loop, records.size(), read, kReadsInFlight));
    for (kv::Mutation& record : records) {
      // Bytes that are lost stay lost, and don't hold up the split.
      if (target_ && !record.value) continue;
      CO_TRY(co_await move(std::move(record.key), std::move(record.value).value_or("")));
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> KeyMover::fetch(kv::Mutation* record) {
  CO_TRY(record->value, co_await core_.client.kv_get(group_, record->key, core_.background_call()));
  co_return Result<void>{};
}

Task<Result<void>> KeyMover::visit_parts(const std::string& upload_key) {
  const std::optional<keys::UploadKey> upload = keys::parse_upload(upload_key);
  if (!upload) co_return Error(Errc::corrupt, "an upload record with a malformed key");
  const std::string prefix = keys::part_prefix(id_, upload->upload);
  for (client::KeyPager pages(core_.client, group_, keys::starting_with(prefix)); pages.more();) {
    CO_TRY(auto items, co_await pages.next(core_.background_call()));
    for (kv::KeyValue& item : items) CO_TRY(co_await move(std::move(item.key), std::move(item.value)));
  }
  co_return Result<void>{};
}

Task<Result<void>> KeyMover::move(std::string key, std::string value) {
  if (!target_) return add({std::move(key), std::nullopt});
  keys::set_bucket(key, target_->record.id);
  return add({std::move(key), std::move(value)});
}

Task<Result<void>> KeyMover::add(kv::Mutation mutation) {
  const size_t bytes = sizeof(kv::MutationHeader) + mutation.key.size() + (mutation.value ? mutation.value->size() : 0);
  if (batch_bytes_ + bytes > kMoveBatchBytes) CO_TRY(co_await flush());
  batch_bytes_ += bytes;
  batch_.push_back(std::move(mutation));
  co_return Result<void>{};
}

Task<Result<void>> KeyMover::flush() {
  while (!batch_.empty()) {
    kv::Batch batch{.conditions = {}, .mutations = batch_};
    // A copy that arrives late must not overwrite what has been written since the target took the keys.
    if (target_)
      batch.conditions.push_back({keys::bucket_state(target_->record.id), kv::Condition::Kind::equals, target_->bytes});
    // Internal, because writers wait until the step ends. The splitter has seen that the target has room.
    const Result<void> done = co_await core_.client.kv_batch(target_ ? target_->group : group_, std::move(batch),
                                                             mem::Purpose::internal, core_.background_call());
    if (done) break;
    if (done.code() != Errc::condition_failed) co_return done;
    CO_TRY(co_await read_target());
  }
  batch_.clear();
  batch_bytes_ = 0;
  co_return Result<void>{};
}

Task<Result<std::optional<std::string>>> find_step_begin(const Core& core, const StoredRange& range, size_t count) {
  const IndexRange& bounds = range.record.range;
  std::vector<std::string> last;
  for (const std::string_view tag : {keys::kObjects, keys::kVersions, keys::kUploads}) {
    kv::ScanOptions options = keys_between(tag, range.record.id, bounds.begin, bounds.end);
    options.keys_only = options.reverse = true;
    CO_TRY(const auto items,
           co_await client::scan_all(core.client, range.group, std::move(options), core.background_call(), count + 1));
    for (const kv::KeyValue& item : items) last.push_back(keys::key_at(item.key));
  }
  if (last.empty()) co_return std::optional<std::string>();
  std::ranges::sort(last, std::greater());
  const std::string& stays = last[std::min(count, last.size() - 1)];
  if (stays < last.front()) co_return std::optional(stays + '\0');
  // The records of one key stay together. A range begins exactly at a key with many, so that it moves only once.
  co_return last.size() > count&& stays > bounds.begin ? std::optional(stays) : std::nullopt;
}

}  // namespace cairn::object
