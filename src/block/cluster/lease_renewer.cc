#include "block/cluster/lease_renewer.h"

#include <algorithm>
#include <vector>

#include "block/cluster/cluster_records.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"

namespace cairn::block {
namespace {

constexpr Duration kRenewalTimeout = seconds(1);
// Nodes are called this often even without a renewal, for quorum_contact().
constexpr Duration kContactInterval = milliseconds(750);
// The drift that kLeaseMargin covers grows with a sample's age.
constexpr Duration kMaxSampleAge = seconds(2);

}  // namespace

void LeaseRenewer::follow(const control::ClusterMap& map) {
  map_ = &map;
  if (std::exchange(map_epoch_, map.epoch) == map.epoch) return;
  std::erase_if(nodes_, [&map](const auto& item) {
    const control::NodeEntry* entry = map.find_node(item.first);
    const bool stays = entry != nullptr && entry->address == item.second->address;
    if (!stays) item.second->gone.cancel();
    return !stays;
  });
  for (const control::NodeEntry& entry : map.nodes) {
    if (nodes_.contains(entry.id)) continue;
    const auto node = std::make_shared<Node>(entry.address, context_.connect(entry));
    nodes_[entry.id] = node;
    scope_.spawn(&LeaseRenewer::keep_renewing, this, node);
  }
}

void LeaseRenewer::follow_none() {
  for (const auto& [id, node] : std::exchange(nodes_, {})) node->gone.cancel();
  map_epoch_ = 0;
}

void LeaseRenewer::prepare() {
  for (const auto& [id, node] : nodes_) {
    node->prepared = context_.loop.now() - node->latest.arrival < kMaxSampleAge ? node->latest : ClockSample{};
  }
}

void LeaseRenewer::renew(Id128 name, Time until) {
  for (const auto& [id, node] : nodes_) {
    const ClockSample& sample = node->prepared;
    node->grant.client = name;
    node->grant.incarnation = sample.incarnation;
    node->grant.until_ns = static_cast<uint64_t>((sample.there + (until - sample.arrival)).ns);
  }
  ++renewals_;
  renewed_.set();
  renewed_.reset();
}

Time LeaseRenewer::quorum_contact() const {
  std::vector<Time> contacts;
  contacts.reserve(nodes_.size());
  for (const auto& [id, node] : nodes_) contacts.push_back(node->contact);
  std::ranges::sort(contacts, std::greater());
  return contacts.empty() ? Time{} : contacts[contacts.size() / 2];
}

Task<void> LeaseRenewer::close() {
  follow_none();
  co_await scope_.close();
}

Task<void> LeaseRenewer::keep_renewing(std::shared_ptr<Node> node) {
  Loop& loop = context_.loop;
  while (!node->gone.cancelled()) {
    const Time sent = loop.now();
    const uint64_t renewal = renewals_;
    const auto reply = co_await node->channel->call<methods::VolumesLease>(
        {.meta = node->grant}, {.deadline = sent + kRenewalTimeout, .cancel = node->gone});
    if (reply) {
      const bool is_new =
          reply->meta.incarnation != node->latest.incarnation || loop.now() - node->latest.arrival >= kMaxSampleAge;
      // Halved, so that no clock that a node reports can overflow a sum.
      const auto there = static_cast<int64_t>(std::min<uint64_t>(reply->meta.now_ns, INT64_MAX / 2));
      node->latest = {.incarnation = reply->meta.incarnation, .there = Time{there}, .arrival = loop.now()};
      node->contact = sent;
      if (is_new) context_.on_new_node();
      // From one node at a time, and beside the renewals, since a whole map may take long.
      if (context_.take_map && reply->meta.map_epoch > map_->epoch && !std::exchange(fetching_, true))
        scope_.spawn(&LeaseRenewer::fetch_update, this, node);
    }
    if (renewal != renewals_) continue;
    Deadline next(loop, sent + kContactInterval, node->gone);
    (void)co_await renewed_.wait(next.token());
  }
  co_await node->channel->close();
}

Task<void> LeaseRenewer::fetch_update(std::shared_ptr<Node> node) {
  auto map = co_await replica::fetch_map(node->channel.get(), map_, node->gone);
  if (map && *map) co_await context_.take_map(**std::move(map));
  fetching_ = false;
}

}  // namespace cairn::block
