#include "object/index/repair.h"

#include <algorithm>
#include <ranges>

#include "base/log.h"
#include "client/losses.h"
#include "client/pagers.h"
#include "control/pools.h"
#include "control/sealed_message.h"
#include "kv/prefix_store.h"
#include "object/buckets/config_record.h"
#include "object/index/key_mover.h"
#include "object/keys.h"
#include "object/lost_keys.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxRepairedBuckets = 100'000;

// Changes the records in memory. Those that stay out of the chain have a `source`, and so cover nothing.
std::vector<StoredRange*> link_ranges(Id128 bucket, std::map<Id128, StoredRange>& ranges) {
  // A link was stored only after the keys behind it had been copied.
  for (const auto& [id, stored] : ranges) {
    const IndexRange& range = stored.record.range;
    if (range.next.is_zero()) continue;
    IndexRange& next = ranges.at(range.next).record.range;
    note_missing_keys(range, next);
    if (next.begins_after({range.end})) next.begin = range.end;
    next.source = {};
  }
  std::vector<StoredRange*> chain;
  for (auto& [id, stored] : ranges) {
    if (stored.record.range.source.is_zero()) chain.push_back(&stored);
  }
  std::ranges::sort(chain, {},
                    [](const StoredRange* stored) { return std::tie(stored->record.range.begin, stored->record.id); });
  const uint64_t revision = ranges.at(bucket).record.revision;
  for (size_t i = 0; i < chain.size(); ++i) {
    BucketRecord& record = chain[i]->record;
    record.revision = std::min(record.revision, revision);
    record.range = {.bucket = record.range.bucket,
                    .begin = record.range.begin,
                    .received = record.range.received,
                    .closed = record.range.closed,
                    .lost = record.range.lost};
    if (i + 1 == chain.size()) break;
    record.range.end = chain[i + 1]->record.range.begin;
    record.range.next = chain[i + 1]->record.id;
    KeySpan& lost = record.range.lost;
    if (!lost.begin.empty() && lost.end.empty() && chain[i]->bytes.empty()) lost.end = record.range.end;
  }
  return chain;
}

// A key that has moved was counted in one range and is subtracted in another, and only one of them may remember that.
void restart_count(BucketRecord& record) {
  record.counted = false;
  record.counted_below.clear();
  record.range.received = {};
}

// A key with versions takes no writes in a bucket that has forgotten their beginning. True: the first range has
// changed.
Task<Result<bool>> restore_versioning(const Core& core, StoredRange first, const std::map<Id128, StoredRange>& ranges,
                                      CallContext context) {
  const std::string key = keys::config(first.record.id);
  CO_TRY(const auto bytes, co_await core.client.kv_get(first.group, key, core.call(context)));
  CO_TRY(ConfigRecord stored, bytes ? ConfigRecord::decode(*bytes) : ConfigRecord());
  if (stored.config.versioning != Versioning::off) co_return stored.revision != first.record.revision;
  for (const auto& [id, range] : ranges) {
    const std::string prefix = keys::space_prefix(keys::kHistories, id);
    const kv::ScanOptions options{.begin = prefix, .end = kv::prefix_end(prefix), .keys_only = true};
    CO_TRY(const auto histories, co_await client::scan_all(core.client, range.group, options, core.call(context), 1));
    if (histories.empty()) continue;
    stored.config.versioning = Versioning::enabled;
    stored.revision = ++first.record.revision;
    CO_TRY(std::string config, stored.encode());
    Commit commit;
    commit.put(key, std::move(config));
    CO_TRY(co_await first.store(core, std::move(commit), context.deadline));
    co_return true;
  }
  co_return false;
}

}  // namespace

IndexRepair::PoolState& IndexRepair::state_of(Id128 id) {
  const client::Client& client = core_.client;
  const control::PoolId pool = control::pool_of_keyed_id(client.map(), id).value_or(control::kDefaultPool);
  PoolState& state = pools_[pool];
  if (state.epoch == client.epoch()) return state;
  if (const uint64_t loss = client::last_loss(client, pool); loss != state.loss) state = {.loss = loss};
  state.epoch = client.epoch();
  return state;
}

uint64_t IndexRepair::loss_of(Id128 id) { return state_of(id).loss; }

Task<Result<void>> IndexRepair::ensure(Id128 bucket, CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const uint64_t loss = loss_of(bucket);
    if (loss == 0 || state_of(bucket).repaired.contains(bucket)) co_return Result<void>{};
    CO_TRY(const bool done, co_await repair(bucket, loss, context));
    PoolState& state = state_of(bucket);
    if (state.repaired.size() >= kMaxRepairedBuckets) state.repaired.clear();
    if (done && state.loss == loss) state.repaired.insert(bucket);
    if (!done) CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "the bucket's index is being repaired; try again");
}

Task<Result<uint64_t>> IndexRepair::read_mark(Id128 bucket, CallContext context) {
  CO_TRY(const auto mark,
         co_await core_.client.kv_get(core_.client.group_of_key(bucket), keys::space_prefix(keys::kRepairMarks, bucket),
                                      core_.call(context)));
  co_return client::loss_in_mark(mark);
}

Task<Result<bool>> IndexRepair::repair(Id128 bucket, uint64_t loss, CallContext context) {
  CO_TRY(const uint64_t repaired, co_await read_mark(bucket, context));
  if (repaired >= loss) co_return true;
  Ranges ranges;
  CO_TRY(co_await follow_links(bucket, ranges, context));
  if (ranges.empty()) co_return true;
  const auto went_back = [&](const auto& item) {
    return client::last_loss(core_.client, item.second.group) > repaired;
  };
  // Only such a range can have forgotten a link. Without one, other groups need not be available.
  const bool is_affected = std::ranges::any_of(ranges, went_back);
  if (is_affected) {
    CO_TRY(const std::vector<Id128> others, co_await search_pool(bucket, context));
    for (const Id128& id : others) CO_TRY(co_await follow_links(id, ranges, context));
  }
  // Splits resume once it is marked, and what was read meanwhile may not fit together.
  CO_TRY(const uint64_t meanwhile, co_await read_mark(bucket, context));
  if (meanwhile >= loss) co_return true;
  if (ranges.size() > 1) {
    CO_TRY(const bool changed, co_await restore_versioning(core_, ranges.at(bucket), ranges, context));
    if (changed) co_return false;
  }
  const std::vector<StoredRange*> chain = link_ranges(bucket, ranges);
  if (is_affected && chain.size() > 1) {
    for (StoredRange* range : chain) restart_count(range->record);
  }
  // From the end, so that no link leads to a range that isn't ready.
  for (const StoredRange* range : std::views::reverse(chain)) {
    CO_TRY(const bool stored, co_await store(*range, context));
    if (!stored) co_return false;
  }
  for (const auto& [id, range] : ranges) CO_TRY(co_await erase_outside(range));
  CO_TRY(co_await correct_starts(bucket, ranges, context));
  Commit mark;
  mark.require_present(Guard::bucket, keys::bucket_state(bucket));
  mark.put(keys::space_prefix(keys::kRepairMarks, bucket), std::to_string(loss));
  const auto marked =
      co_await mark.run(core_.client, ranges.at(bucket).group, mem::Purpose::internal, context.deadline);
  // The keys of a missing device can still be read.
  if (!marked && marked.code() != Errc::device_fenced) co_return marked.error();
  co_return true;
}

Task<Result<void>> IndexRepair::follow_links(Id128 first, Ranges& ranges, CallContext context) {
  const StoredRange* previous = nullptr;
  for (Id128 id = first; !id.is_zero() && !ranges.contains(id); id = previous->record.range.next) {
    CO_TRY(auto range, co_await read_range(core_, id, core_.call(context)));
    if (!range && previous == nullptr) break;
    if (!range) {
      range = {.record = {.id = id,
                          .info = {.name = previous->record.info.name},
                          .counted = true,
                          .range = {.bucket = previous->bucket(), .source = previous->record.id}},
               .bytes = {},
               .group = core_.client.group_of_key(id)};
    }
    previous = &ranges.emplace(id, *std::move(range)).first->second;
  }
  co_return Result<void>{};
}

Task<Result<std::vector<Id128>>> IndexRepair::search_pool(Id128 bucket, CallContext context) {
  const client::Client& client = core_.client;
  while (!state_of(bucket).ranges) {
    const uint64_t loss = loss_of(bucket);
    std::multimap<Id128, Id128> found;
    for (engine::GroupId group; group.value < client.group_count(); ++group) {
      if (client.map().find_group(group)->pool != control::pool_of_keyed_id(client.map(), bucket)) continue;
      CO_TRY(const auto records, co_await split_ranges_in(core_, group, core_.call(context)));
      for (const BucketRecord& record : records) found.emplace(record.range.bucket, record.id);
    }
    if (loss == loss_of(bucket)) state_of(bucket).ranges = std::move(found);
  }
  std::vector<Id128> ids;
  for (auto [at, end] = state_of(bucket).ranges->equal_range(bucket); at != end; ++at) ids.push_back(at->second);
  co_return ids;
}

Task<Result<bool>> IndexRepair::store(const StoredRange& range, CallContext context) {
  const bool is_missing = range.bytes.empty();
  if (!is_missing) {
    CO_TRY(const BucketRecord before, BucketRecord::decode(range.bytes));
    if (before.encode() == range.record.encode()) co_return true;
  }
  const std::string key = keys::bucket_state(range.record.id);
  Commit commit;
  commit.require_unchanged(Guard::bucket, key, is_missing ? std::nullopt : std::optional(range.bytes));
  commit.put(key, range.record.encode());
  if (!range.record.counted) commit.put(keys::split_request(range.record.id), "");
  CO_TRY(const auto blocked, co_await commit.run(core_.client, range.group, mem::Purpose::internal, context.deadline));
  if (blocked) co_return false;
  LOG(warn, "bucket {}: repaired the part of its index in group {}{}", range.record.info.name, range.group.value,
      is_missing ? ", whose keys are lost" : "");
  co_return true;
}

// A range gets keys only in the split that creates it, so this is harmless however late it happens.
Task<Result<void>> IndexRepair::erase_outside(const StoredRange& range) {
  const IndexRange& bounds = range.record.range;
  if (!bounds.source.is_zero() || !bounds.begin.empty())
    CO_TRY(co_await KeyMover::erase_between(core_, range, "", bounds.begin));
  if (!bounds.end.empty()) CO_TRY(co_await KeyMover::erase_between(core_, range, bounds.end, ""));
  co_return Result<void>{};
}

// The table only saves steps, so entries may be missing from it.
Task<Result<void>> IndexRepair::correct_starts(Id128 bucket, const Ranges& ranges, CallContext context) {
  const engine::GroupId group = ranges.at(bucket).group;
  const std::string prefix = keys::space_prefix(keys::kRangeStarts, bucket);
  const kv::ScanOptions starts{.begin = prefix, .end = kv::prefix_end(prefix), .max_items = 100};
  for (client::KeyPager pages(core_.client, group, starts); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.call(context)));
    Commit commit;
    for (const kv::KeyValue& item : items) {
      const auto named = ranges.find(control::parse_id(item.value, "start of an index range").value_or(Id128()));
      if (named == ranges.end() || named->second.record.range.begins_after({keys::key_at(item.key)}))
        commit.erase(item.key);
    }
    if (!commit.empty()) CO_TRY(co_await commit.run(core_.client, group, mem::Purpose::internal, context.deadline));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
