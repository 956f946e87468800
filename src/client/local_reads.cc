#include "client/local_reads.h"

#include <algorithm>
#include <utility>

namespace cairn::client {
namespace {

// A slow or hung disk of this node must not hold up reads that the leader could serve.
constexpr Duration kLocalReadTime = milliseconds(500);
constexpr Duration kAvoidSlowDeviceFor = seconds(10);

}  // namespace

LocalReads::LocalReads(const Context& context)
    : context_(context),
      served_(context.registry.counter("client_follower_reads_total", "Chunk reads served by a follower on this node")),
      refused_(context.registry.counter("client_follower_read_fallbacks_total",
                                        "Chunk reads that went to the leader after this node's follower was tried")) {
  map_changed();
}

void LocalReads::map_changed() {
  std::map<Id128, Time> before = std::exchange(usable_from_, {});
  for (const control::DeviceEntry& device : context_.map.devices) {
    if (device.node == context_.node) usable_from_[device.id] = before[device.id];
  }
}

std::optional<LocalReads::Follower> LocalReads::find_follower(engine::GroupId group) const {
  const control::GroupEntry* entry = context_.map.find_group(group);
  if (usable_from_.empty() || entry == nullptr || !entry->replicated()) return std::nullopt;
  const auto target = context_.routes.target(group);
  if (!target) return std::nullopt;
  std::optional<Follower> found;
  for (size_t at = 0; at < entry->replicas.size(); ++at) {
    const Follower one{.member = raft::MemberId(entry->members[at]), .device = entry->replicas[at].device};
    const auto own = usable_from_.find(one.device);
    if (own == usable_from_.end()) continue;
    if (one.member == target->leader.leader) return std::nullopt;
    if (!found && own->second <= context_.loop.now()) found = one;
  }
  return found;
}

Task<std::optional<mem::BufChain>> LocalReads::read(replica::methods::FollowerReadRequest request,
                                                    CallContext context) {
  const engine::GroupId group(request.read.group);
  const std::optional<Follower> follower = find_follower(group);
  if (!follower) co_return std::nullopt;
  const auto channel = context_.routes.channel_to(group, follower->member);
  if (!channel) co_return std::nullopt;
  const Time patience = context_.loop.now() + kLocalReadTime;
  uint32_t load = 0;
  auto reply = co_await (*channel)->call<replica::methods::FollowerRead>(
      {.meta = request}, {.deadline = std::min(context.deadline, patience),
                          .cancel = context.cancel,
                          .map_epoch = context_.map.epoch,
                          .trace = context.trace,
                          .load = context.background ? &load : nullptr});
  (reply ? served_ : refused_).add();
  if (reply) co_return std::move(reply->data);
  if (context_.loop.now() >= patience) usable_from_[follower->device] = context_.loop.now() + kAvoidSlowDeviceFor;
  co_return std::nullopt;
}

}  // namespace cairn::client
