#include "block/layers/layer_numbers.h"

#include <fmt/format.h>

#include "block/layers/pool_groups.h"
#include "client/losses.h"

namespace cairn::block {
namespace {

std::string used_layers_key(uint64_t family) { return fmt::format("L/layers/{}", family); }

}  // namespace

Task<Result<UsedLayers>> UsedLayers::load(client::Client& client, uint64_t family, client::CallContext context) {
  CO_TRY(const auto value, co_await client.kv_get(client.system_group(), used_layers_key(family), context));
  const std::string text = value.value_or("0 0");
  const size_t space = text.find(' ');
  const auto highest = parse_decimal<uint32_t>(text.substr(0, space));
  if (!highest || space == std::string::npos) co_return Error(Errc::corrupt, "a record of layer numbers is malformed");
  co_return UsedLayers{family, *highest, client::loss_in_mark(text.substr(space + 1))};
}

Task<Result<void>> UsedLayers::account_for_losses(client::Client& client, client::CallContext context) {
  const LayerId first{family, 1};
  CO_TRY(co_await require_pool(client, first, context));
  const uint64_t last =
      std::max(client::last_loss(client, client.system_group()), client::last_loss(client, first.pool()));
  if (last <= loss) co_return Result<void>{};
  // The chunks of a forgotten layer may be being deleted as orphans, so the search alone could miss its number.
  highest = std::max(highest, client.map().find_group(client.system_group())->losses * kLayersSkippedPerLoss);
  for (engine::GroupId group; group.value < client.group_count(); ++group) {
    while (may_hold(client, group, first)) {
      CO_TRY(const auto next,
             co_await client.chunk_list(group, LayerId{family, highest}.chunk(UINT32_MAX), 1, context));
      if (next.empty() || LayerId::of_chunk(next.front()).family != family) break;
      highest = LayerId::of_chunk(next.front()).number;
    }
  }
  loss = last;
  co_return Result<void>{};
}

kv::Mutation UsedLayers::stored() const { return {used_layers_key(family), fmt::format("{} {}", highest, loss)}; }

kv::Mutation UsedLayers::erased() const { return {used_layers_key(family), std::nullopt}; }

}  // namespace cairn::block
