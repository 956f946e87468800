// AddressKeeper: takes, holds and gives up floating addresses for one node.
// docs/design/cluster.md has the reasons.
//
// Invariant: this node has an address for at most kHoldTime after it has sent a renewal that succeeded. Others take it
// only after they have seen no renewal for kTakeOverTime. Each measures on its own clock.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "file/floating/address_store.h"
#include "reactor/scope.h"

namespace cairn::file {

// The node's network interfaces.
class AddressNetwork {
 public:
  virtual ~AddressNetwork() = default;

  // An error says why this node can't serve the address.
  virtual Task<Result<void>> check(Address address) = 0;
  // The kernel removes it at about that time, even if this process is frozen or dead.
  virtual Task<Result<void>> hold(Address address, Time until) = 0;
  virtual Task<void> drop(Address address) = 0;
  // Tells the neighbours where it is, and makes the clients notice that those connections are gone.
  virtual Task<void> announce(Address address, std::vector<NotedConnection> connections) = 0;
  virtual Task<std::vector<NotedConnection>> connections_to(Address address) = 0;
};

class AddressKeeper {
 public:
  static constexpr Duration kHoldTime = milliseconds(3500);
  static constexpr Duration kTakeOverTime = milliseconds(4500);

  // All outlive the keeper.
  struct Context {
    Loop& loop;
    const WallClock& wall_clock;
    client::Client& client;
    AddressNetwork& network;
    Id128 node;
    std::function<std::string()> node_name;
  };

  explicit AddressKeeper(Context context);

  void start() { scope_.spawn(&AddressKeeper::run, this); }
  // Frees its addresses, so that others take them at once.
  Task<void> stop();

 private:
  struct Watched {
    uint64_t renewals = 0;
    Time since{};
    uint32_t sightings = 0;  // without a change, in rounds that followed each other at once
  };
  struct Held {
    Address address{};
    uint32_t announcements_left = 0;
    std::vector<NotedConnection> inherited{};
    std::vector<NotedConnection> connections{};
  };

  Task<void> run();
  Task<void> round(const std::vector<FloatingAddress>& all);
  void watch(const std::vector<FloatingAddress>& all, bool follows_at_once);
  bool is_abandoned(const FloatingAddress& one, size_t own) const;
  Task<bool> can_serve(const FloatingAddress& one);
  // Also to take it.
  Task<void> renew(const FloatingAddress& one);
  Task<void> give(const FloatingAddress& one, Id128 to);
  Task<void> ask_for_share(const std::vector<FloatingAddress>& all);
  client::CallContext call_context();

  const Context context_;
  AddressStore store_;
  std::map<std::string, Watched> watched_;
  std::map<std::string, Held> held_;
  std::map<std::string, std::string> problems_;  // that have been logged
  Time shuns_until_;                             // after an interface has refused an address
  bool stopping_ = false;
  Scope scope_;
};

}  // namespace cairn::file
