#include "object/index/ranges.h"

#include <fmt/format.h>

#include <ranges>
#include <utility>

#include "base/reason.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/commits/freeze.h"
#include "object/commits/retry_budget.h"
#include "object/keys.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

Task<Result<bool>> has_no_objects(const Core& core, const StoredRange& range, CallContext context) {
  // In this order: a version moves only from the first to the second.
  for (const std::string_view tag : {keys::kObjects, keys::kVersions}) {
    const std::string begin = keys::space_prefix(tag, range.record.id);
    const kv::ScanOptions options{.begin = begin, .end = kv::prefix_end(begin), .keys_only = true};
    CO_TRY(const auto found, co_await client::scan_all(core.client, range.group, options, core.call(context), 1));
    if (!found.empty()) co_return false;
  }
  co_return true;
}

// With a new nonce, so that whoever is about to delete an earlier freeze fails. False: the range has changed.
Task<Result<bool>> freeze_range(const Core& core, const StoredRange& range, CallContext context) {
  const std::string key = keys::frozen(range.record.id);
  CO_TRY(auto old, co_await core.client.kv_get(range.group, key, core.call(context)));
  Commit commit;
  range.require_unchanged(commit);
  commit.require_unchanged(Guard::frozen, key, std::move(old));
  commit.put(key, Id128::random(core.loop.rng()).to_string());
  CO_TRY(const auto blocked,
         co_await commit.run_repeatable(core, range.group, mem::Purpose::internal, context.deadline));
  co_return !blocked;
}

}  // namespace

kv::ScanOptions keys_between(std::string_view tag, Id128 range, const std::string& begin, const std::string& end) {
  return {
      .begin = keys::fit(keys::bound(tag, range, begin)),
      .end = end.empty() ? kv::prefix_end(keys::space_prefix(tag, range)) : keys::fit(keys::bound(tag, range, end))};
}

void StoredRange::require_unchanged(Commit& commit) const {
  commit.require_unchanged(Guard::bucket, keys::bucket_state(record.id), bytes);
}

Task<Result<bool>> StoredRange::store(const Base& base, Commit commit, Time deadline) const {
  require_unchanged(commit);
  commit.put(keys::bucket_state(record.id), record.encode());
  CO_TRY(const auto blocked, co_await commit.run(base.client, group, mem::Purpose::internal, deadline));
  co_return !blocked;
}

Task<Result<std::optional<StoredRange>>> read_range(const Base& base, Id128 id, client::CallContext context) {
  const engine::GroupId group = base.client.group_of_key(id);
  CO_TRY(auto bytes, co_await base.client.kv_get(group, keys::bucket_state(id), context));
  if (!bytes) co_return std::optional<StoredRange>();
  CO_TRY(BucketRecord record, BucketRecord::decode(*bytes));
  co_return std::optional(StoredRange{.record = std::move(record), .bytes = *std::move(bytes), .group = group});
}

Task<Result<StoredRange>> read_linked_range(const Base& base, Id128 bucket, Id128 id, client::CallContext context) {
  CO_TRY(auto range, co_await read_range(base, id, context));
  if (range) co_return *std::move(range);
  CO_TRY(const auto first, co_await read_range(base, bucket, context));
  if (!first) co_return Error(Errc::not_found, Reason::no_bucket, "bucket");
  co_return Error(Errc::corrupt, fmt::format("the part of the index of bucket '{}' that group {} had is lost",
                                             first->record.info.name, base.client.group_of_key(id).value));
}

Task<Result<std::vector<Id128>>> ranges_from(const Base& base, Id128 first, client::CallContext context) {
  std::vector<Id128> ids;
  for (Id128 id = first; !id.is_zero();) {
    CO_TRY(const auto range, co_await read_range(base, id, context));
    if (!range) break;
    ids.push_back(std::exchange(id, range->record.range.next));
  }
  co_return ids;
}

Task<Result<std::vector<BucketRecord>>> split_ranges_in(const Base& base, engine::GroupId group,
                                                        client::CallContext context) {
  std::vector<BucketRecord> records;
  for (client::KeyPager pages(base.client, group, keys::starting_with(keys::kBucketStates)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    for (const kv::KeyValue& item : items) {
      CO_TRY(BucketRecord record, BucketRecord::decode(item.value));
      if (!record.range.bucket.is_zero() || !record.range.next.is_zero()) records.push_back(std::move(record));
    }
  }
  co_return records;
}

Task<Result<Id128>> raise_revision(const Core& core, Id128 bucket, Id128 id, uint64_t revision, CallContext context) {
  RetryBudget budget(core.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(StoredRange range, co_await read_linked_range(core, bucket, id, core.call(context)));
    if (range.record.revision >= revision) co_return range.record.range.next;
    range.record.revision = revision;
    const Result<bool> stored = co_await range.store(core, {}, budget.deadline());
    if (stored && *stored) co_return range.record.range.next;
    if (!stored && !budget.take(stored.code())) co_return stored.error();
  }
  co_return Error(Errc::busy, "the bucket's index changes too often; try again later");
}

Task<Result<Emptiness>> check_empty(const Core& core, Id128 bucket, bool freeze, CallContext context) {
  using Verdict = Emptiness::Verdict;
  Emptiness result;
  for (Id128 id = bucket; !id.is_zero();) {
    CO_TRY(const auto range, co_await read_range(core, id, core.call(context)));
    if (!range) break;
    if (id == bucket) result.second_range = range->record.range.next;
    if (freeze && !range->record.range.target.is_zero()) co_return Emptiness{Verdict::splitting};
    if (freeze && id != bucket) {
      CO_TRY(const bool frozen, co_await freeze_range(core, *range, context));
      if (!frozen) co_return Emptiness{Verdict::splitting};
    }
    CO_TRY(const bool empty, co_await has_no_objects(core, *range, context));
    if (!empty) co_return Emptiness{Verdict::not_empty};
    id = range->record.range.next;
  }
  co_return result;
}

Task<Result<void>> thaw_range(Core& core, Id128 bucket, Id128 id, CallContext context) {
  const engine::GroupId group = core.client.group_of_key(id);
  if (id == bucket) co_return co_await wait_until_thawed(core, group, id, context);
  CO_TRY(auto nonce, co_await core.client.kv_get(group, keys::frozen(id), core.call(context)));
  if (!nonce) co_return Result<void>{};
  CO_TRY(const auto range, co_await read_range(core, id, core.call(context)));
  // A count freezes only this range, and could never finish a page if writers thawed it at once.
  Backoff backoff(core.loop, {milliseconds(1)}, core.loop.now() + kFreezePatience, context.cancel);
  while (range && !range->record.counted && co_await backoff.wait()) {
    CO_TRY(const auto now, co_await core.client.kv_get(group, keys::frozen(id), core.call(context)));
    if (now != nonce) co_return Result<void>{};
  }
  if (context.cancel.cancelled()) co_return Error(context.cancel.reason());
  CO_TRY(co_await wait_until_thawed(core, core.client.group_of_key(bucket), bucket, context));
  // The removal that wrote the nonce has been decided by now, or never will be.
  CO_TRY(const auto first, co_await read_range(core, bucket, core.call(context)));
  if (!first) co_return Result<void>{};
  Commit commit;
  commit.require_unchanged(Guard::frozen, keys::frozen(id), std::move(nonce));
  commit.erase(keys::frozen(id));
  CO_TRY(co_await commit.run_repeatable(core, group, mem::Purpose::internal, context.deadline));
  co_return Result<void>{};
}

Task<Result<void>> remove_ranges_from(const Base& base, Id128 first) {
  CO_TRY(const auto ids, co_await ranges_from(base, first, {.cancel = base.background.token()}));
  // From the end, so that the rest can be found again after a crash.
  for (const Id128& id : std::views::reverse(ids)) {
    Commit commit;
    commit.require_present(Guard::bucket, keys::bucket_state(id));
    commit.erase(keys::bucket_state(id));
    commit.erase(keys::frozen(id));
    commit.erase(keys::space_prefix(keys::kHasReplicas, id));
    commit.put(keys::garbage(base.wall.unix_ns(), id), GarbageRecord{.bucket = id, .bucket_uploads = true}.encode());
    CO_TRY(co_await commit.run_unless_blocked(base, base.client.group_of_key(id), base.background_call().deadline));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
