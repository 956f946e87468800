// The roster: who manages volumes in a cluster, and which gateways may serve them.
// docs/design/volumes.md has the protocol.
//
//   system group
//     gw/roster/              ManagerRecord
//     gw/roster/ number       SessionRecord
//     gw/direct/ slot         SessionRecord of a direct client
//     gw/receipt/ number      the id of the gateway's last reservation command that changed something
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "base/time.h"
#include "block/paths.h"
#include "client/client.h"
#include "reactor/task.h"

namespace cairn::block {

// A gateway may reach data for this long after the start of a read that finds its session in the roster. Hosts give up
// a silent path after 5 s or more.
inline constexpr Duration kGatewayLease = seconds(4);
// Added by whoever waits for a lease to expire on another clock.
inline constexpr Duration kLeaseMargin = milliseconds(250);
// With the wait for a fence, this stays below the 30 s after which hosts time a command out.
inline constexpr Duration kLeasedCallTime = seconds(25);

struct ManagerRecord {
  uint64_t epoch = 0;  // grows with every election
  Id128 node{};
  Id128 lease{};  // what the manager renews in the system group

  bool operator==(const ManagerRecord&) const = default;
  static std::string key() { return "gw/roster/"; }
  std::string encode() const;
  static Result<ManagerRecord> decode(std::string_view bytes);
  // Holds while this is the stored record.
  kv::Condition condition() const { return {.key = key(), .kind = kv::Condition::Kind::equals, .value = encode()}; }
};

// A gateway ends a session, and lets its lease expire, before it starts the next one.
struct SessionId {
  Id128 process{};  // the gateway's incarnation
  uint64_t sequence = 0;

  bool operator==(const SessionId&) const = default;
};

struct SessionRecord {
  uint16_t gateway = 0;
  SessionId id{};
  bool revoked = false;                  // it gets no new lease, but may still hold one
  std::optional<DirectClient> direct{};  // then `gateway` is 0

  bool operator==(const SessionRecord&) const = default;
  Gateway owner() const { return {.number = gateway, .direct = direct}; }
  std::string key() const;
  std::string encode() const;
  static Result<SessionRecord> decode(std::string_view bytes);
};

std::string receipt_key(uint16_t gateway);

struct Roster {
  std::optional<ManagerRecord> manager{};  // none: there has been no election yet
  std::map<uint16_t, SessionRecord> sessions{};

  bool grants_lease(uint16_t gateway, const SessionId& id) const;
  // Errors: the client's, corrupt, unsupported.
  static Task<Result<Roster>> load(client::Client& client, client::CallContext context);
  // Only the manager, and the session in the slot of this gateway or direct client.
  static Task<Result<Roster>> load_for(Gateway owner, client::Client& client, client::CallContext context);
};

Task<Result<std::vector<SessionRecord>>> load_direct_sessions(client::Client& client, client::CallContext context);

}  // namespace cairn::block
