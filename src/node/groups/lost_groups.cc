#include "node/groups/lost_groups.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/kv_machine.h"
#include "object/session_numbers.h"

namespace cairn::node {

Task<Result<void>> LostGroups::copy_keys(control::Move home, uint32_t old_shard) {
  const RemoteEnd<ReceivedCopy> copy = copy_at(home);
  CO_TRY(co_await copy.call(&ReceivedCopy::receive, home.to));
  const auto store = context_.store_of(old_shard);
  CO_TRY(const auto keys,
         co_await kv::KvMachine::open(context_.loop, *store, {.prefix = replica::Group::store_prefix(home.group)}));
  std::string begin;
  for (bool more = true; more;) {
    CO_TRY(auto page, co_await keys->scan({.begin = begin}));
    if (page.items.empty()) break;
    more = page.more;
    begin = page.items.back().key + '\0';
    CO_TRY(co_await copy.call(&ReceivedCopy::put_items, std::move(page.items)));
  }
  if (home.group != control::kSystemGroup) co_return Result<void>{};
  CO_TRY(const auto counter, co_await keys->get(object::session_counter_key()));
  CO_TRY(auto skipped, object::skip_session_numbers(counter, context_.node));
  co_return co_await copy.call(&ReceivedCopy::put, std::move(skipped));
}

Task<Result<void>> LostGroups::begin_anew(Id128 lost, const std::vector<control::Move>& homes, CancelToken cancel) {
  const control::ClusterMap& map = context_.mover.map();
  const uint32_t first_shard = map.find_device(lost)->first_shard;
  Result<void> result;
  size_t filled = 0;
  for (; filled < homes.size() && result; ++filled) {
    const control::Move& home = homes[filled];
    result = co_await copy_keys(home, first_shard + map.locate(home.group)->shard);
    if (!result)
      result = std::move(result).error().with_context(fmt::format("can't recreate group {}", home.group.value));
  }
  if (result) {
    result = co_await context_.mover.change_map(
        [&](control::ClusterMap& next) {
          for (const control::Move& home : homes) {
            control::GroupEntry& group = next.groups[home.group.value];
            group = {.epoch = next.epoch,
                     .replicas = {home.to},
                     .lost_chunks = next.epoch,
                     .pool = group.pool,
                     .range = group.range,
                     .split_epoch = group.split_epoch,
                     .parent = group.parent,
                     .losses = group.losses + 1,
                     .lost_writes = group.lost_writes,
                     .losses_at_lost_writes = group.losses_at_lost_writes};
            // The copy of the volume catalog may lack a snapshot in any pool, or the takeover of a guest.
            if (home.group == control::kSystemGroup) {
              group.lost_writes = next.epoch;
              group.losses_at_lost_writes = group.losses;
            }
          }
          std::erase_if(next.devices, [lost](const control::DeviceEntry& device) { return device.id == lost; });
        },
        cancel);
    // Whether the map is durable will be known at the next start.
    if (result || result.code() == Errc::closed) co_return result;
  }
  for (size_t i = 0; i < filled; ++i) (void)co_await copy_at(homes[i]).call(&ReceivedCopy::drop);
  co_return result;
}

}  // namespace cairn::node
