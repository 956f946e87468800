#include "gateway/nfs/v4/state/client.h"

#include <algorithm>
#include <utility>

namespace cairn::nfs::v4 {

file::Claimant Client::claimant() const {
  XdrWriter identity;
  identity.fixed(bytes_of(name.peer.host)).flag(name.peer.privileged).u64(name.owner);
  return {.client = hash_of(identity.take()) | 1,
          .boot = verifier,
          .address = hash_of(bytes_of(name.server)),
          .since_unix_ns = created_unix_ns};
}

bool Client::has_lost_state() const {
  return std::ranges::any_of(leases, [](const auto& lease) { return lease.second->phase() == Lease::Phase::lost; });
}

std::shared_ptr<BackChannel> Client::working_back_channel() const {
  const auto found = std::ranges::find_if(back_channels, &BackChannel::is_up);
  return found == back_channels.end() ? nullptr : *found;
}

void Client::end(Lease::Phase how) {
  ended = true;
  for (const auto& [number, state] : states_) state->lease->open_files[state->node].states.clear();
  for (const auto& [file_system, lease] : leases) lease->end(how);
  states_.clear();
  leases.clear();
}

Outcome<std::shared_ptr<State>> Client::find(const StateId& state) const {
  const auto found = states_.find(state.number);
  if (state.client != static_cast<uint32_t>(id)) return Code::bad_stateid;
  if (found == states_.end()) return revoked_.contains(state.number) ? Code::deleg_revoked : Code::bad_stateid;
  if (state.sequence == 0 || state.sequence == found->second->sequence) return found->second;
  return static_cast<int32_t>(state.sequence - found->second->sequence) < 0 ? Code::old_stateid : Code::bad_stateid;
}

std::shared_ptr<State> Client::find_or_add(const std::shared_ptr<Lease>& lease, file::Node node, uint64_t owner,
                                           const std::shared_ptr<State>& open) {
  for (const State* state : lease->open_files[node].states) {
    if (state->owner == owner && state->open == open && !state->is_delegation) return states_.at(state->number);
  }
  return add({.owner = owner, .lease = lease, .node = node, .open = open});
}

std::shared_ptr<State> Client::add_delegation(const std::shared_ptr<Lease>& lease, file::Node node) {
  return add({.sequence = 1, .lease = lease, .node = node, .share = {file::kMayRead}, .is_delegation = true});
}

std::shared_ptr<State> Client::add(State state) {
  ASSERT(!ended);
  state.number = ++last_state_;
  auto added = std::make_shared<State>(std::move(state));
  added->lease->open_files[added->node].states.push_back(added.get());
  states_.emplace(added->number, added);
  return added;
}

bool Client::forget_revoked(const StateId& state) {
  return state.client == static_cast<uint32_t>(id) && revoked_.erase(state.number) > 0;
}

std::vector<std::shared_ptr<State>> Client::locks_under(const State& open) const {
  std::vector<std::shared_ptr<State>> locks;
  if (!states_.contains(open.number)) return locks;
  for (const State* state : open.lease->open_files.at(open.node).states) {
    if (state->open.get() == &open) locks.push_back(states_.at(state->number));
  }
  return locks;
}

void Client::remove(const State& state) {
  const auto found = states_.find(state.number);
  if (found == states_.end()) return;
  std::erase(state.lease->open_files.at(state.node).states, &state);
  states_.erase(found);
}

}  // namespace cairn::nfs::v4
