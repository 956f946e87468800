// ClientTable: one reactor's client IDs and sessions (RFC 8881 sections 2.10, 18.35 and 18.36). They are kept in memory
// only: a client that doesn't find its session makes a new one, and reclaims its state from the file systems.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/metrics.h"
#include "gateway/nfs/v4/arguments.h"
#include "gateway/nfs/v4/state/client.h"
#include "gateway/nfs/v4/state/delegations.h"
#include "reactor/scope.h"

namespace cairn::nfs::v4 {

struct Session {
  struct Slot {
    uint32_t sequence = 0;
    bool used = false;
    bool in_flight = false;
    size_t request_hash = 0;
    std::string reply{};  // empty: not cached
  };

  Id128 id{};
  std::shared_ptr<Client> client{};
  ChannelLimits limits{};
  std::vector<Slot> slots{};
  std::shared_ptr<BackChannel> back_channel{};

  // For the reply to SEQUENCE.
  uint32_t status_flags() const;
};

class ClientTable {
 public:
  static constexpr size_t kMaxClients = 4096;
  static constexpr size_t kMaxClientsOfHost = 256;
  static constexpr uint32_t kMaxSessionsOfClient = 4;
  static constexpr uint32_t kMaxSlots = 128;
  static constexpr uint32_t kMaxCachedReplyBytes = 2560;

  ClientTable(file::FileClient& files, const WallClock& wall_clock, const Clock& boot_clock, Registry& registry,
              Duration lease_time);
  // Leaves the clients' state with the leaders, to be reclaimed.
  Task<void> stop();
  // The same for those of an address that has left this node.
  void abandon_clients_of(const Host& server);

  Outcome<std::shared_ptr<Client>> exchange_id(const ClientName& name, const args::ExchangeId& exchange, uint32_t uid);
  // Returns the operation's encoded result.
  Outcome<std::string> create_session(const RpcCall& call, const args::CreateSession& wanted, uint32_t minor_version);
  // Errors: badsession.
  Outcome<std::shared_ptr<Session>> find_session(const Peer& peer, Id128 id);
  void destroy_session(const Session& session);
  Done destroy_client(const Peer& peer, uint64_t id);

  std::shared_ptr<Lease> lease_of(Client& client, Id128 file_system, const Address& peer);
  // The lease is the client's, and is active.
  std::shared_ptr<Delegations> delegations_of(const std::shared_ptr<Client>& client,
                                              const std::shared_ptr<Lease>& lease);
  Task<void> recall_delegations();

 private:
  struct Records {
    std::shared_ptr<Client> confirmed;
    std::shared_ptr<Client> unconfirmed;
  };

  Outcome<std::shared_ptr<Client>> add_client(const ClientName& name, uint64_t verifier, uint32_t uid);
  Outcome<std::shared_ptr<Client>> find_client(const Peer& peer, uint64_t id) const;
  void remove_client(std::shared_ptr<Client> client, Lease::Phase how);
  void forget_returning_client(const Peer& peer, uint64_t foreign_id);
  Records records_of(const ClientName& name) const;
  Task<void> expire_clients();

  file::FileClient& files_;
  Loop& loop_;
  const WallClock& wall_clock_;
  const Clock& boot_clock_;
  const Duration lease_time_;
  std::map<ClientName, Records> by_name_;
  std::unordered_map<uint64_t, std::shared_ptr<Client>> clients_;
  std::unordered_map<Id128, std::shared_ptr<Session>> sessions_;
  size_t slots_ = 0;
  bool expiring_ = false;
  Gauge& client_count_;
  Counter& expired_;
  DelegationMetrics delegation_metrics_;
  Scope background_;
};

}  // namespace cairn::nfs::v4
