// Client: one client ID with its opens and locks (RFC 8881 sections 2.4 and 8.2).
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "gateway/nfs/v4/state/back_channel.h"
#include "gateway/nfs/v4/state/lease.h"
#include "gateway/nfs/v4/wire.h"

namespace cairn::nfs::v4 {

// Where a call comes from. Only root can use a port below 1024, so a machine's other users are another peer.
struct Peer {
  Host host{};
  bool privileged = false;

  static Peer of(const Address& address) { return {host_of(address), address.port() < kFirstUnprivilegedPort}; }
  auto operator<=>(const Peer&) const = default;
};

// A client's own name counts only together with its address, so that no host can replace another's state. Each of the
// node's addresses acts as a server of its own, since each can move to another node by itself.
struct ClientName {
  Peer peer{};
  Host server{};
  uint64_t owner = 0;  // a hash

  auto operator<=>(const ClientName&) const = default;
};

class Client {
 public:
  static constexpr size_t kMaxStates = 32'768;

  Client(uint64_t client_id, const ClientName& client_name, uint64_t boot_verifier, uint32_t uid, int64_t unix_ns)
      : id(client_id), name(client_name), verifier(boot_verifier), principal(uid), created_unix_ns(unix_ns) {}

  const uint64_t id;
  const ClientName name;
  const uint64_t verifier;
  const uint32_t principal;
  const int64_t created_unix_ns;
  Time renewed;
  bool confirmed = false;
  bool reclaim_complete = false;
  bool ended = false;
  uint32_t sessions = 0;
  uint32_t calls_in_flight = 0;
  // The slot of CREATE_SESSION.
  uint32_t creation_sequence = 0;
  std::string creation_result;
  std::map<Id128, std::shared_ptr<Lease>> leases;           // by file system
  std::vector<std::shared_ptr<BackChannel>> back_channels;  // one for each session
  bool needs_callbacks = false;                             // one of its OPENs could have got a delegation

  file::Claimant claimant() const;
  bool has_state() const { return !states_.empty(); }
  bool has_room_for_state() const { return states_.size() < kMaxStates; }
  bool has_lost_state() const;
  // Half of the room stays for the opens and locks that it registers when it returns them.
  bool has_room_for_delegation() const { return revoked_.empty() && states_.size() < kMaxStates / 2; }
  // Null: none works.
  std::shared_ptr<BackChannel> working_back_channel() const;
  // Forgets all states.
  void end(Lease::Phase how);

  // Errors: bad_stateid, old_stateid, deleg_revoked.
  Outcome<std::shared_ptr<State>> find(const StateId& state) const;
  StateId id_of(const State& state) const { return {state.sequence, static_cast<uint32_t>(id), state.number}; }
  // The owner's state for that file, or a new one with the sequence number 0. `open`: null for an open.
  std::shared_ptr<State> find_or_add(const std::shared_ptr<Lease>& lease, file::Node node, uint64_t owner,
                                     const std::shared_ptr<State>& open);
  std::vector<std::shared_ptr<State>> locks_under(const State& open) const;
  // It may have been removed already.
  void remove(const State& state);

  std::shared_ptr<State> add_delegation(const std::shared_ptr<Lease>& lease, file::Node node);
  // Its stateid stays known until the client frees it.
  void revoke(const State& delegation) { revoked_.insert(delegation.number); }
  bool has_revoked_state() const { return !revoked_.empty(); }
  // False: it is not a revoked one.
  bool forget_revoked(const StateId& state);

 private:
  std::shared_ptr<State> add(State state);

  std::set<uint64_t> revoked_;
  std::unordered_map<uint64_t, std::shared_ptr<State>> states_;
  uint64_t last_state_ = 0;
};

}  // namespace cairn::nfs::v4
