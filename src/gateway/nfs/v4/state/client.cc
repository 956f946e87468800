#include "gateway/nfs/v4/state/client.h"

#include <algorithm>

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

void Client::end(Lease::Phase how) {
  ended = true;
  for (const auto& [number, state] : states_) state->lease->open_files[state->node].states.clear();
  for (const auto& [file_system, lease] : leases) lease->end(how);
  states_.clear();
  leases.clear();
}

Outcome<std::shared_ptr<State>> Client::find(const StateId& state) const {
  const auto found = states_.find(state.number);
  if (found == states_.end() || state.client != static_cast<uint32_t>(id)) return Code::bad_stateid;
  if (state.sequence == 0 || state.sequence == found->second->sequence) return found->second;
  return static_cast<int32_t>(state.sequence - found->second->sequence) < 0 ? Code::old_stateid : Code::bad_stateid;
}

std::shared_ptr<State> Client::find_or_add(const std::shared_ptr<Lease>& lease, file::Node node, uint64_t owner,
                                           const std::shared_ptr<State>& open) {
  ASSERT(!ended);
  std::vector<State*>& of_file = lease->open_files[node].states;
  for (const State* state : of_file) {
    if (state->owner == owner && state->open == open) return states_.at(state->number);
  }
  auto state = std::make_shared<State>(
      State{.number = ++last_state_, .owner = owner, .lease = lease, .node = node, .open = open});
  of_file.push_back(state.get());
  states_.emplace(state->number, state);
  return state;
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
