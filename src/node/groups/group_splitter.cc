#include "node/groups/group_splitter.h"

#include <vector>

#include "base/log.h"
#include "control/splits.h"

namespace cairn::node {
namespace {

Task<Result<void>> measure_for_splits(StorageNode* node, control::SplitLoad* load, bool* in_flight) {
  co_await replica::measure_usage(&node->groups(), &node->loop());
  for (const auto& own : node->shards()) {
    const engine::SpaceUsage usage = own.usage();
    load->shards.push_back({{.device = own.device, .shard = own.number},
                            usage.total_bytes,
                            usage.used_bytes + usage.shared_bytes + usage.pending_bytes + usage.freeing_bytes});
  }
  replica::GroupHost& host = node->groups();
  for (const replica::Group* group : host.groups()) {
    if (group->id().value >= load->ready.size() || !group->status().health || host.map().is_redundant(group->id()))
      continue;
    const auto child = control::latest_child(host.map(), group->id());
    const bool is_opening = child && host.own(*child) == nullptr &&
                            host.map().find_group(*child)->replicas == host.map().find_group(group->id())->replicas;
    const control::GroupUsage& usage = load->usage[group->id().value] = group->meter().usage();
    *in_flight =
        *in_flight || group->split_pending() || is_opening || (usage.counting && host.own(group->id()) == group);
    load->group_bytes[group->id().value] = group->stored_bytes();
    load->ready[group->id().value] = true;
  }
  co_return Result<void>{};
}

Task<Result<void>> add_narrow_bytes(StorageNode* node, uint64_t* bytes) {
  co_await replica::measure_usage(&node->groups(), &node->loop());
  for (const replica::Group* group : node->groups().groups()) {
    if (!group->replicated()) *bytes += group->meter().usage().narrow_bytes;
  }
  co_return Result<void>{};
}

}  // namespace

Task<uint64_t> narrow_bytes_of(GroupMover& mover) {
  uint64_t bytes = 0;
  for (uint16_t poll_group = 0; poll_group < mover.reactors().count(); ++poll_group)
    (void)co_await mover.reactors().on(poll_group, [&](StorageNode& node) { return add_narrow_bytes(&node, &bytes); });
  co_return bytes;
}

Task<Result<bool>> split_groups(GroupMover& mover, CancelToken cancel) {
  const uint32_t groups = mover.map().group_count();
  control::SplitLoad load{.group_bytes = std::vector<uint64_t>(groups),
                          .ready = std::vector<bool>(groups),
                          .usage = std::vector<control::GroupUsage>(groups)};
  bool in_flight = false;
  for (uint16_t poll_group = 0; poll_group < mover.reactors().count(); ++poll_group) {
    CO_TRY(co_await mover.reactors().on(
        poll_group, [&](StorageNode& node) { return measure_for_splits(&node, &load, &in_flight); }));
  }
  if (in_flight || groups != mover.map().group_count()) co_return true;
  const std::vector<control::Cut> cuts = control::groups_to_split(mover.map(), load);
  if (cuts.empty()) co_return false;
  LOG(info, "splitting {} of {} groups", cuts.size(), groups);
  CO_TRY(co_await mover.change_map(
      [&cuts](control::ClusterMap& map) {
        --map.epoch;  // the mover has raised it already
        control::apply_cuts(map, cuts);
        ++map.epoch;
      },
      cancel));
  co_return true;
}

}  // namespace cairn::node
