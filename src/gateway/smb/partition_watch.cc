#include "gateway/smb/partition_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>

#include "base/assert.h"
#include "base/sha256.h"

namespace cairn::smb {
namespace {

constexpr Duration kFactLifetime = PartitionWatch::kInterval * 3;
// Longer than a dead node's facts last. A node has left about 6 s after a cut, and CTDB drops it after 10 s.
constexpr Duration kPartitionConfirmTime = kFactLifetime + PartitionWatch::kInterval;
// CTDB waits 3 s before it connects again.
constexpr Duration kCtdbConnectTime = seconds(5);
constexpr Duration kShortestAbsence = seconds(15);

Id128 fact_id(std::string_view node, std::string_view claim, std::string_view peer = "") {
  return std::bit_cast<std::array<Id128, 2>>(sha256(fmt::format("ctdb {} {} {}", node, claim, peer))).front();
}

}  // namespace

Task<void> PartitionWatch::run_round(Site site, CtdbLinks links, CancelToken cancel) {
  ASSERT(links.to_node.size() == site.ctdb_nodes.size());
  const Time now = clock_.now();
  const client::CallContext call{.deadline = now + kFactLifetime, .cancel = cancel};
  connected_by_ = links.listens && problem_.empty() ? std::min(connected_by_, now + kCtdbConnectTime) : Time::never();
  const bool takes_part = now >= connected_by_;
  if (takes_part) (void)co_await publish(&site, &links, call);
  const Findings found = (co_await compare(&site, &links, call)).value_or(Findings{.is_unreachable = true});
  has_several_cuts_ = takes_part && found.cut_from.size() > 1;
  leaves_at_ = takes_part && found.must_leave ? std::min(leaves_at_, now + kPartitionConfirmTime) : Time::never();
  if (now >= leaves_at_) {
    problem_ = fmt::format("CTDB's link between {} and {} is down; open TCP port {} between them", site.ctdb_address,
                           fmt::join(found.cut_from, ", "), site.ctdb_port);
    returns_at_ = now + kShortestAbsence;
  }
  if (found.is_unreachable) returns_at_ = std::max(returns_at_, now + kCtdbConnectTime);
  if (now >= returns_at_) problem_.clear();
}

Task<Result<void>> PartitionWatch::publish(const Site* site, const CtdbLinks* links, client::CallContext call) {
  const std::string& own = site->ctdb_address;
  std::vector facts{fact_id(own, "runs")};
  if (has_several_cuts_) facts.push_back(fact_id(own, "has several cuts"));
  for (size_t i = 0; i < site->ctdb_nodes.size(); ++i) {
    const std::string& peer = site->ctdb_nodes[i];
    if (peer == own || links->to_node[i] == CtdbLinks::State::working) continue;
    facts.push_back(
        fact_id(own, links->to_node[i] == CtdbLinks::State::silent ? "can't reach" : "is refused by", peer));
  }
  for (const Id128& fact : facts)
    CO_TRY(co_await client_.lease_renew(client_.system_group(), fact, kFactLifetime, call));
  co_return Result<void>{};
}

Task<Result<PartitionWatch::Findings>> PartitionWatch::compare(const Site* site, const CtdbLinks* links,
                                                               client::CallContext call) {
  const std::string& own = site->ctdb_address;
  std::vector<Id128> facts;
  for (const std::string& peer : site->ctdb_nodes) {
    facts.insert(facts.end(), {fact_id(peer, "runs"), fact_id(peer, "has several cuts"),
                               fact_id(peer, "can't reach", own), fact_id(peer, "is refused by", own)});
  }
  CO_TRY(const auto checked, co_await client_.lease_check(client_.system_group(), std::move(facts), call));
  Findings found;
  auto held = checked.held.begin();
  bool own_number_is_higher = true;
  for (size_t i = 0; i < site->ctdb_nodes.size(); ++i) {
    const bool runs = *held++;
    const bool has_several_cuts = *held++;
    const bool cannot_reach = *held++;
    const bool is_refused = *held++;
    const std::string& peer = site->ctdb_nodes[i];
    if (peer == own) own_number_is_higher = false;
    if (peer == own || !runs) continue;
    if (!cannot_reach && !is_refused && links->to_node[i] == CtdbLinks::State::working) continue;
    found.cut_from.push_back(peer);
    found.is_unreachable |= cannot_reach;
    found.must_leave |= has_several_cuts == has_several_cuts_ ? own_number_is_higher : has_several_cuts_;
  }
  co_return found;
}

}  // namespace cairn::smb
