#include "object/cleanup/reaper.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/log.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/copies/holds.h"
#include "object/data/data_sink.h"
#include "object/data/stored_reader.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/placement/coded_data.h"

namespace cairn::object {
namespace {

constexpr size_t kBatchItems = 1024;
// Some 20 MiB. Over the grace: how many items a second one group gives back at most is a tenth of it.
constexpr size_t kWaitingItems = 65536;
constexpr Duration kPassEvery = seconds(4);
constexpr Duration kFirstIdle = milliseconds(500);
constexpr Duration kLongestIdle = seconds(4);
// Keys that a repair restores leave the version as it is.
constexpr Duration kTrustVersionFor = seconds(60);
constexpr Duration kAfterError = seconds(2);

// What readers may hold a lease on; none for what no reader can have found.
std::optional<DataId> readable(const GarbageRecord& garbage) {
  if (garbage.table) return garbage.table;
  if (garbage.data.size() == 1) return garbage.data.front().id;
  return std::nullopt;
}

// Returns the epoch of the group's last recovery, which identifies its history. Fails while it has two histories: the
// one that the operator keeps may still refer to the queued data.
Result<uint64_t> single_history_of(const control::ClusterMap& map, engine::GroupId group) {
  const control::GroupEntry* entry = map.find_group(group);
  if (entry == nullptr) return uint64_t{0};
  if (!entry->diverged.empty()) return Error(Errc::busy, "a replica has diverged; see cairn health");
  return entry->recovered;
}

}  // namespace

Task<void> Reaper::run() {
  Scope batches(base_.loop);
  Duration idle = kFirstIdle;
  while (!base_.background.token().cancelled() && base_.client.is_near(group_)) {
    const Result<Look> found = co_await look(&batches);
    if (found && found->more) continue;
    if (!found) report(found.error());
    // Also after something was found: items that come one by one shall go in batches.
    idle = found && found->any ? kFirstIdle : std::min(idle * 2, kLongestIdle);
    (void)co_await base_.loop.sleep_until(base_.next_tick(found ? idle : kAfterError), base_.background.token());
  }
  co_await batches.join();
}

Task<Result<Reaper::Look>> Reaper::look(Scope* batches) {
  if (waiting_.size() >= kWaitingItems) co_return Look{};
  // A scan takes hundreds of microseconds even if it finds nothing, and a node may lead thousands of groups.
  const std::optional<uint64_t> version = key_version_ ? key_version_(group_) : std::nullopt;
  if (version && version == empty_at_version_ && base_.loop.now() < trusts_version_until_) co_return Look{};
  CO_TRY(const uint64_t history, single_history_of(base_.client.map(), group_));
  const std::string first(keys::kGarbage);
  const bool from_front = cursor_.empty();
  if (from_front) pass_began_ = base_.loop.now();
  client::KeyPager pages(
      base_.client, group_,
      {.begin = std::max(cursor_, first), .end = kv::prefix_end(keys::kGarbage), .max_items = kBatchItems});
  CO_TRY(const auto page, co_await pages.next(base_.background_call()));
  empty_at_version_ = from_front && page.empty() ? version : std::nullopt;
  trusts_version_until_ = base_.loop.now() + kTrustVersionFor;
  std::vector<Item> items;
  items.reserve(page.size());
  for (const kv::KeyValue& found : page) {
    if (waiting_.contains(found.key)) continue;
    auto garbage = GarbageRecord::decode(found.value);
    if (!garbage) {
      report(garbage.error());  // The others go on.
      continue;
    }
    items.push_back({.key = found.key, .garbage = std::move(*garbage), .history = history});
  }
  if (!page.empty()) cursor_ = pages.rest().begin;
  // Most of what is new is at the end. What was leased, failed, or was queued by a slow clock is before the cursor.
  if (!pages.more() && base_.loop.now() - pass_began_ >= kPassEvery) cursor_.clear();
  if (items.empty()) co_return Look{.any = false, .more = pages.more()};
  for (const Item& item : items) waiting_.insert(item.key);
  batches->spawn(&Reaper::work_off, this, std::move(items));
  co_return Look{.any = true, .more = pages.more()};
}

Task<void> Reaper::work_off(std::vector<Item> items) {
  report(co_await delete_batch(&items));
  for (const Item& item : items) waiting_.erase(item.key);
}

Task<Result<void>> Reaper::delete_batch(std::vector<Item>* items) {
  const Time seen = base_.loop.now();
  CO_TRY(co_await base_.loop.sleep(kDeleteGrace, base_.background.token()));
  // An index that went back would refer to the data again.
  co_await base_.client.await_copies(group_, seen, base_.background.token());
  co_await outages_.probe_again(base_.background.token());
  CO_TRY(co_await check_leases(items));
  Result<void> first_error;
  Scope scope(base_.loop);
  for (Item& item : *items) {
    if (item.leased) continue;
    (void)co_await turns_.take();
    if (base_.background.token().cancelled() || (!first_error && !base_.client.is_near(group_))) {
      turns_.give();
      break;
    }
    scope.spawn(&Reaper::delete_item, this, &item, &first_error);
  }
  co_await scope.join();
  std::vector<std::string> done;
  for (const Item& item : *items) {
    if (item.done) done.push_back(item.key);
  }
  const size_t count = done.size();
  CO_TRY(co_await erase(std::move(done)));
  metrics_.reaped.add(count);
  co_return first_error;
}

void Reaper::report(const Result<void>& result) {
  if (result.code() == Errc::cancelled) return;
  // Of a device that has failed or is missing others have told.
  if (!result && result.code() != last_error_ && result.code() != Errc::device_fenced) {
    LOG(warn, "group {}: can't free the space of deleted data: {}", group_.value, result.error().to_string());
  }
  last_error_ = result.code();
}

Task<Result<void>> Reaper::check_leases(std::vector<Item>* items) {
  std::map<engine::GroupId, std::vector<Item*>> by_group;
  for (Item& item : *items) {
    if (!readable(item.garbage)) continue;
    item.leased = true;  // until its group says otherwise
    const Id128 bucket = item.garbage.leased_at;
    by_group[bucket.is_zero() ? group_ : base_.client.group_of_key(bucket)].push_back(&item);
  }
  for (auto& [group, asked] : by_group) {
    const Result<void> checked = co_await check_leases_in(group, std::move(asked));
    if (group == group_) CO_TRY(checked);
    // Another group's trouble holds up only its own items.
    if (!checked) report(checked);
  }
  co_return Result<void>{};
}

Task<Result<void>> Reaper::check_leases_in(engine::GroupId group, std::vector<Item*> asked) {
  std::vector<Id128> ids;
  ids.reserve(asked.size());
  for (const Item* item : asked) ids.push_back(readable(item->garbage).value_or(DataId()).lease());
  for (;;) {
    CO_TRY(const auto check, co_await base_.client.lease_check(group, ids, base_.background_call()));
    if (check.memory < kLeaseTime) {
      CO_TRY(co_await base_.loop.sleep(kLeaseTime - check.memory, base_.background.token()));
      continue;
    }
    for (size_t i = 0; i < asked.size(); ++i) asked[i]->leased = check.held[i];
    co_return Result<void>{};
  }
}

Task<void> Reaper::delete_item(Item* item, Result<void>* first_error) {
  // Clients that delete faster than the scheduler admits would fill the pool.
  if (waiting_.size() < kWaitingItems / 4) {
    uint64_t chunks = 1;
    for (const DataRef& data : item->garbage.data) chunks += data.size / engine::kChunkBytes;
    (void)co_await base_.client.await_turn(chunks * client::Client::kDeleteBytes, base_.background.token());
  }
  Result<void> deleted = co_await delete_garbage(item->garbage, item->history);
  item->done = deleted.has_value();
  if (!deleted && *first_error) *first_error = std::move(deleted);
  turns_.give();
}

Task<Result<void>> Reaper::delete_garbage(const GarbageRecord& garbage, uint64_t history) {
  CO_TRY(const uint64_t current, single_history_of(base_.client.map(), group_));
  if (current != history) co_return Error(Errc::busy, "the group was recovered, so its delete queue is read again");
  if (const std::optional<DataHold>& hold = garbage.hold) {
    CO_TRY(co_await release_hold(base_, base_.client.group_of_key(hold->home), hold->id, base_.background_call()));
    if (garbage.table) CO_TRY(co_await erase({keys::table(garbage.bucket, *garbage.table)}));
    co_return Result<void>{};
  }
  CO_TRY(co_await delete_all(garbage.data));
  if (garbage.table) CO_TRY(co_await delete_table(garbage.bucket, *garbage.table));
  if (!garbage.upload.is_zero()) CO_TRY(co_await delete_parts(garbage.bucket, garbage.upload, garbage.upload_data));
  if (!garbage.next_range.is_zero()) {
    CO_TRY(co_await remove_ranges_from(base_, garbage.next_range));
    CO_TRY(co_await erase_prefix(keys::space_prefix(keys::kRangeStarts, garbage.bucket)));
  }
  if (garbage.bucket_uploads) {
    CO_TRY(co_await abort_uploads(garbage.bucket));
    CO_TRY(co_await erase_prefix(keys::usage_prefix(garbage.bucket)));
  }
  co_return Result<void>{};
}

// A group that is down must not keep the space in all others.
Task<Result<void>> Reaper::delete_all(std::vector<DataRef> runs) {
  Result<void> first_error;
  for (const DataRef& data : runs) {
    Result<void> deleted = co_await delete_data(data);
    if (first_error) first_error = std::move(deleted);
    if (base_.background.token().cancelled()) co_return Error(Errc::cancelled);
  }
  co_return first_error;
}

Task<Result<void>> Reaper::delete_data(DataRef data) {
  if (data.striping) {
    CO_TRY(co_await delete_stripes(base_, data));
    const erasure::StripeRun run = *stripes_of(base_, data);
    metrics_.reaped_chunks.add(uint64_t{run.count()} * run.code.width());
    co_return Result<void>{};
  }
  Result<void> first_error;
  for (uint32_t number = 0; number < data.chunk_count(); ++number) {
    Result<void> deleted = co_await outages_.delete_chunk(data.id.chunk(number), base_.background.token());
    if (first_error) first_error = std::move(deleted);
  }
  CO_TRY(std::move(first_error));
  metrics_.reaped_chunks.add(data.chunk_count());
  co_return Result<void>{};
}

Task<Result<void>> Reaper::delete_table(Id128 bucket, DataId table) {
  const std::string key = keys::table(bucket, table);
  CO_TRY(const auto bytes, co_await base_.client.kv_get(group_, key, base_.background_call()));
  if (!bytes) co_return Result<void>{};
  CO_TRY(const auto decoded, PartTable::decode(*bytes));
  CO_TRY(co_await delete_all(decoded.runs()));
  co_return co_await erase({key});
}

Task<Result<void>> Reaper::delete_parts(Id128 bucket, Id128 upload, bool with_data) {
  const std::string prefix = keys::part_prefix(bucket, upload);
  for (client::KeyPager pages(base_.client, group_, keys::starting_with(prefix)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(base_.background_call()));
    std::vector<std::string> done;
    std::vector<DataRef> runs;
    for (const kv::KeyValue& item : items) {
      if (with_data) {
        CO_TRY(const auto part, PartRecord::decode(item.value));
        runs.push_back(part.data);
      }
      done.push_back(item.key);
    }
    CO_TRY(co_await delete_all(std::move(runs)));
    CO_TRY(co_await erase(std::move(done)));
  }
  co_return Result<void>{};
}

Task<Result<void>> Reaper::abort_uploads(Id128 bucket) {
  const std::string prefix = keys::upload_prefix(bucket, "");
  const kv::ScanOptions range{.begin = prefix, .end = kv::prefix_end(prefix), .max_items = 200, .keys_only = true};
  for (client::KeyPager pages(base_.client, group_, range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(base_.background_call()));
    kv::Batch batch;
    for (const kv::KeyValue& item : items) {
      const auto upload = keys::parse_upload(item.key);
      if (!upload) co_return Error(Errc::corrupt, "an upload record with a malformed key");
      const GarbageRecord garbage{.bucket = bucket, .upload = upload->upload, .upload_data = true};
      // In one batch: a part that is committed later finds no upload.
      batch.mutations.push_back({item.key, std::nullopt});
      batch.mutations.push_back({keys::garbage(base_.wall.unix_ns(), upload->upload), garbage.encode()});
    }
    if (!batch.mutations.empty()) {
      CO_TRY(co_await base_.client.kv_batch(group_, std::move(batch), mem::Purpose::internal, base_.background_call()));
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> Reaper::erase_prefix(std::string prefix) {
  const kv::ScanOptions range{.begin = prefix, .end = kv::prefix_end(prefix), .keys_only = true};
  for (client::KeyPager pages(base_.client, group_, range); pages.more();) {
    CO_TRY(auto items, co_await pages.next(base_.background_call()));
    std::vector<std::string> found;
    for (kv::KeyValue& item : items) found.push_back(std::move(item.key));
    CO_TRY(co_await erase(std::move(found)));
  }
  co_return Result<void>{};
}

Task<Result<void>> Reaper::erase(std::vector<std::string> keys) {
  if (keys.empty()) co_return Result<void>{};
  kv::Batch batch;
  for (std::string& key : keys) batch.mutations.push_back({std::move(key), std::nullopt});
  co_return co_await base_.client.kv_batch(group_, std::move(batch), mem::Purpose::internal, base_.background_call());
}

}  // namespace cairn::object
