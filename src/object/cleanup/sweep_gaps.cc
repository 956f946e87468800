#include "object/cleanup/sweep_gaps.h"

#include <utility>

#include "client/losses.h"
#include "client/pagers.h"
#include "object/index/ranges.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

Task<Result<void>> add_pool_if_index_is_hidden(const Base& base, Id128 bucket, SweepGaps& gaps,
                                               client::CallContext context) {
  for (Id128 id = bucket; !id.is_zero();) {
    const engine::GroupId group = base.client.group_of_key(id);
    if (gaps.groups.contains(group)) {
      gaps.pools.insert(base.client.map().find_group(group)->pool);
      break;
    }
    CO_TRY(const auto range, co_await read_range(base, id, context));
    id = range ? range->record.range.next : Id128();
  }
  co_return Result<void>{};
}

}  // namespace

Task<Result<bool>> is_shared_pool(const Base& base, control::PoolId pool, client::CallContext context) {
  client::Client& client = base.client;
  // After a loss the mark may have been forgotten.
  if (client.map().code_of(pool) || client::last_loss(client, client.system_group()) != 0) co_return true;
  CO_TRY(const auto mark, co_await client.kv_get(client.system_group(), keys::shared_pool(pool), context));
  co_return mark.has_value();
}

Task<Result<SweepGaps>> SweepGaps::around(const Base& base, std::set<engine::GroupId> unavailable,
                                          client::CallContext context) {
  client::Client& client = base.client;
  SweepGaps gaps{.groups = std::move(unavailable)};
  if (gaps.groups.empty()) co_return gaps;
  for (const engine::GroupId group : gaps.groups) {
    if (client.map().is_coded(group)) continue;
    const control::PoolId pool = client.map().find_group(group)->pool;
    // The name or the link that led to an index in this group may have been forgotten.
    if (client::last_loss(client, client.system_group()) != 0 || client::last_loss(client, pool) != 0)
      gaps.pools.insert(pool);
  }
  for (const std::string_view prefix : {keys::kBuckets, keys::kUnnamedBuckets}) {
    for (client::KeyPager pages(client, client.system_group(), keys::starting_with(prefix)); pages.more();) {
      CO_TRY(const auto items, co_await pages.next(context));
      for (const kv::KeyValue& item : items) {
        CO_TRY(const BucketRecord bucket, BucketRecord::decode(item.value));
        CO_TRY(co_await add_pool_if_index_is_hidden(base, bucket.id, gaps, context));
      }
    }
  }
  for (size_t number = 0; number < client.map().pools.size() && !gaps.pools.empty(); ++number) {
    const control::PoolId pool(static_cast<uint8_t>(number));
    CO_TRY(const bool is_shared, co_await is_shared_pool(base, pool, context));
    if (is_shared) gaps.pools.insert(pool);
  }
  co_return gaps;
}

}  // namespace cairn::object
