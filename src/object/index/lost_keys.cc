#include "object/lost_keys.h"

#include <utility>

#include "client/losses.h"
#include "client/pagers.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

Task<Result<bool>> lacks_first_range(const Base& base, Id128 bucket, client::CallContext context) {
  const engine::GroupId group = base.client.group_of_key(bucket);
  if (base.skips(group)) co_return true;
  if (client::last_loss(base.client, group) == 0) co_return false;
  CO_TRY(const auto range, co_await read_range(base, bucket, context));
  co_return !range;
}

}  // namespace

void note_missing_keys(const IndexRange& previous, IndexRange& next) {
  const std::string& covered_from = next.source.is_zero() ? next.begin : next.end;
  const std::string& first = next.copied_from.empty() ? covered_from : next.copied_from;
  if (!first.empty() && first <= previous.end) return;
  if (next.lost.begin.empty()) next.lost.end = first;
  next.lost.begin = previous.end;
}

Task<Result<std::vector<LostKeys>>> find_lost_keys(const Base& base, engine::GroupId group,
                                                   client::CallContext context) {
  std::vector<LostKeys> found;
  CO_TRY(const auto records, co_await split_ranges_in(base, group, context));
  for (const BucketRecord& record : records) {
    const IndexRange& range = record.range;
    if (const engine::GroupId first_group = base.client.group_of_key(range.bucket);
        !range.bucket.is_zero() && client::last_loss(base.client, first_group) != 0 && !base.skips(first_group)) {
      // Without its first range the whole bucket is gone, and no command could accept the loss of a part.
      CO_TRY(const auto first, co_await read_range(base, range.bucket, context));
      if (!first) continue;
    }
    if (!range.lost.begin.empty()) found.push_back({record.info.name, range.lost});
    if (range.next.is_zero() || !range.source.is_zero()) continue;
    const engine::GroupId next_group = base.client.group_of_key(range.next);
    if (client::last_loss(base.client, next_group) == 0 || base.skips(next_group)) continue;
    CO_TRY(const auto stored, co_await read_range(base, range.next, context));
    IndexRange next = stored ? stored->record.range : IndexRange();
    next.lost = {};
    note_missing_keys(range, next);
    if (!next.lost.begin.empty()) found.push_back({record.info.name, next.lost});
  }
  co_return found;
}

Task<Result<uint64_t>> accept_lost_keys(const Base& base, Id128 bucket, client::CallContext context) {
  uint64_t accepted = 0;
  for (Id128 id = bucket; !id.is_zero();) {
    CO_TRY(StoredRange range, co_await read_linked_range(base, bucket, id, context));
    if (!std::exchange(range.record.range.lost, {}).begin.empty()) {
      CO_TRY(const bool stored, co_await range.store(base, {}, context.deadline));
      if (!stored) continue;
      ++accepted;
    }
    id = range.record.range.next;
  }
  co_return accepted;
}

Task<Result<std::set<std::string>>> find_lost_buckets(const Base& base, client::CallContext context) {
  std::set<std::string> names;
  // In this order, because a lookup turns the first kind of key into the second.
  for (const std::string_view prefix : {keys::kBuckets, keys::kLostBuckets}) {
    for (client::KeyPager pages(base.client, base.client.system_group(), keys::starting_with(prefix)); pages.more();) {
      CO_TRY(const auto items, co_await pages.next(context));
      for (const kv::KeyValue& item : items) {
        bool lost = true;
        if (prefix == keys::kBuckets) {
          CO_TRY(const BucketRecord bucket, BucketRecord::decode(item.value));
          CO_TRY(lost, co_await lacks_first_range(base, bucket.id, context));
        }
        if (lost) names.insert(item.key.substr(prefix.size()));
      }
    }
  }
  co_return names;
}

Task<Result<bool>> accept_lost_bucket(const Base& base, std::string name, client::CallContext context) {
  const std::string key = std::string(keys::kLostBuckets) + name;
  CO_TRY(const auto noted, co_await base.client.kv_get(base.client.system_group(), key, context));
  if (!noted) co_return false;
  Commit commit;
  commit.erase(key);
  CO_TRY(co_await commit.run(base.client, base.client.system_group(), mem::Purpose::internal, context.deadline));
  co_return true;
}

}  // namespace cairn::object
