#include "gateway/nfs/v4/state/client_table.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "reactor/deadline.h"

namespace cairn::nfs::v4 {
namespace {

// Enough for a SEQUENCE and its reply.
constexpr uint32_t kMinMessageBytes = 88;
// Beyond this many slots in all, new sessions get few. That bounds the memory of cached replies.
constexpr size_t kPlentyOfSlots = 32'768;
constexpr uint32_t kFewSlots = 2;

void write_channel(XdrWriter& out, const ChannelLimits& limits) {
  out.u32(0).u32(limits.request_bytes).u32(limits.reply_bytes).u32(limits.cached_reply_bytes);
  out.u32(limits.operations).u32(limits.slots).u32(0);
}

// The high half of a client ID, which is the same on every node.
uint32_t mark_of(const ClientName& name, uint64_t verifier) {
  return static_cast<uint32_t>(name.owner ^ hash_of(XdrWriter().fixed(bytes_of(name.server)).u64(verifier).bytes()));
}

Done check_session_request(const args::CreateSession& wanted) {
  constexpr uint32_t kKnownFlags = 7;
  if ((wanted.flags & ~kKnownFlags) != 0) return Code::inval;
  for (const ChannelLimits& limits : {wanted.fore, wanted.back}) {
    if (std::min(limits.request_bytes, limits.reply_bytes) < kMinMessageBytes) return Code::toosmall;
  }
  if (wanted.fore.slots == 0 || wanted.fore.operations == 0) return Code::toosmall;
  return {};
}

}  // namespace

uint32_t Session::status_flags() const {
  constexpr uint32_t kPathDown = 0x1;
  constexpr uint32_t kRecallableStateRevoked = 0x40;
  constexpr uint32_t kSessionPathDown = 0x200;
  constexpr uint32_t kBackChannelFault = 0x400;
  uint32_t flags = client->has_revoked_state() ? kRecallableStateRevoked : 0;
  if (back_channel->has_fault()) flags |= kBackChannelFault;
  // Linux stops all its calls to bind a connection, so only a client that needs one is told.
  if (client->needs_callbacks && back_channel->has_lost_connection())
    flags |= kSessionPathDown | (client->working_back_channel() ? 0 : kPathDown);
  return flags;
}

ClientTable::ClientTable(file::FileClient& files, const WallClock& wall_clock, const Clock& boot_clock,
                         Registry& registry, Duration lease_time)
    : files_(files),
      loop_(files.loop()),
      wall_clock_(wall_clock),
      boot_clock_(boot_clock),
      lease_time_(lease_time),
      client_count_(registry.gauge("nfs_clients", "NFSv4 clients that have a lease")),
      expired_(registry.counter("nfs_expired_clients_total", "NFSv4 clients that lost open files with their lease")),
      delegation_metrics_(registry),
      background_(loop_) {}

Task<void> ClientTable::stop() {
  while (!clients_.empty()) remove_client(clients_.begin()->second, Lease::Phase::abandoned);
  co_await background_.close();
}

void ClientTable::abandon_clients_of(const Host& server) {
  for (auto at = clients_.begin(); at != clients_.end();) {
    const std::shared_ptr<Client> client = at++->second;
    if (client->name.server == server) remove_client(client, Lease::Phase::abandoned);
  }
}

ClientTable::Records ClientTable::records_of(const ClientName& name) const {
  const auto found = by_name_.find(name);
  return found == by_name_.end() ? Records() : found->second;
}

Outcome<std::shared_ptr<Client>> ClientTable::exchange_id(const ClientName& name, const args::ExchangeId& exchange,
                                                          uint32_t uid) {
  constexpr uint32_t kUpdate = 0x4000'0000;
  constexpr uint32_t kClientFlags = kUpdate | 0x7'0103;
  if ((exchange.flags & ~kClientFlags) != 0) return Code::inval;
  if (const auto known = records_of(name).confirmed; known && known->has_lost_state())
    remove_client(known, Lease::Phase::abandoned);
  const auto [confirmed, unconfirmed] = records_of(name);
  if ((exchange.flags & kUpdate) != 0) {
    if (!confirmed) return Code::noent;
    if (confirmed->principal != uid) return Code::perm;
    if (confirmed->verifier != exchange.verifier) return Code::not_same;
    return confirmed;
  }
  if (confirmed && confirmed->principal != uid) {
    if (confirmed->sessions > 0 || confirmed->has_state()) return Code::clid_inuse;
    remove_client(confirmed, Lease::Phase::released);
  } else if (confirmed && confirmed->verifier == exchange.verifier) {
    return confirmed;
  }
  // If the client has restarted, its old state goes when the new ID is confirmed.
  if (unconfirmed) remove_client(unconfirmed, Lease::Phase::released);
  return add_client(name, exchange.verifier, uid);
}

Outcome<std::shared_ptr<Client>> ClientTable::add_client(const ClientName& name, uint64_t verifier, uint32_t uid) {
  size_t of_host = 0;
  for (auto at = by_name_.lower_bound({name.peer}); at != by_name_.end() && at->first.peer == name.peer; ++at)
    ++of_host;
  if (clients_.size() >= kMaxClients || of_host >= kMaxClientsOfHost) return Code::delay;
  auto client =
      std::make_shared<Client>(uint64_t{mark_of(name, verifier)} << 32 | static_cast<uint32_t>(loop_.rng().next() | 1),
                               name, verifier, uid, wall_clock_.unix_ns());
  client->renewed = loop_.now();
  clients_.emplace(client->id, client);
  by_name_[name].unconfirmed = client;
  client_count_.add(1);
  if (!std::exchange(expiring_, true)) background_.spawn(&ClientTable::expire_clients, this);
  return client;
}

Outcome<std::shared_ptr<Client>> ClientTable::find_client(const Peer& peer, uint64_t id) const {
  const auto found = clients_.find(id);
  if (found == clients_.end() || found->second->name.peer != peer) return Code::stale_clientid;
  return found->second;
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the caller's pointer may be one of those that are erased
void ClientTable::remove_client(std::shared_ptr<Client> client, Lease::Phase how) {
  for (auto at = sessions_.begin(); client->sessions > 0;) {
    const std::shared_ptr<Session> session = at++->second;
    if (session->client == client) destroy_session(*session);
  }
  client->end(how);
  Records& records = by_name_.at(client->name);
  (client->confirmed ? records.confirmed : records.unconfirmed).reset();
  if (!records.confirmed && !records.unconfirmed) by_name_.erase(client->name);
  clients_.erase(client->id);
  client_count_.add(-1);
}

// Its address has been on another node meanwhile, so what this one has is outdated, and it has to reclaim.
void ClientTable::forget_returning_client(const Peer& peer, uint64_t foreign_id) {
  for (auto at = by_name_.lower_bound({peer}); at != by_name_.end() && at->first.peer == peer; ++at) {
    const std::shared_ptr<Client> known = at->second.confirmed;
    if (known && known->id >> 32 == foreign_id >> 32) return remove_client(known, Lease::Phase::abandoned);
  }
}

Outcome<std::string> ClientTable::create_session(const RpcCall& call, const args::CreateSession& wanted,
                                                 uint32_t minor_version) {
  constexpr uint32_t kBindsBackChannel = 2;
  const Peer peer = Peer::of(call.peer);
  const uint32_t uid = call.head.caller.uid;
  if (!find_client(peer, wanted.client)) forget_returning_client(peer, wanted.client);
  TRY(const std::shared_ptr<Client> client, find_client(peer, wanted.client));
  if (!client->confirmed && client->principal != uid) return Code::clid_inuse;
  if (client->confirmed && wanted.sequence == client->creation_sequence) return client->creation_result;
  if (wanted.sequence != client->creation_sequence + 1) return Code::seq_misordered;
  TRY(check_session_request(wanted));
  if (client->sessions >= kMaxSessionsOfClient) return Code::nospc;
  if (!client->confirmed) {
    if (const auto old = records_of(client->name).confirmed) remove_client(old, Lease::Phase::released);
    by_name_[client->name] = {.confirmed = client, .unconfirmed = nullptr};
    client->confirmed = true;
  }
  const ChannelLimits& fore = wanted.fore;
  const ChannelLimits limits{std::min(fore.request_bytes, kMaxCallBytes), std::min(fore.reply_bytes, kMaxCallBytes),
                             std::min(fore.cached_reply_bytes, kMaxCachedReplyBytes),
                             std::min(fore.operations, kMaxOperations),
                             std::min(fore.slots, slots_ < kPlentyOfSlots ? kMaxSlots : kFewSlots)};
  const Id128 id = Id128::random(loop_.rng());
  const auto back_channel = std::make_shared<BackChannel>(loop_, id, minor_version, wanted.back);
  back_channel->configure(wanted.callbacks);
  if ((wanted.flags & kBindsBackChannel) != 0) back_channel->bind(call.reverse);
  client->back_channels.push_back(back_channel);
  sessions_[id] = std::make_shared<Session>(id, client, limits, std::vector<Session::Slot>(limits.slots), back_channel);
  slots_ += limits.slots;
  ++client->sessions;
  client->renewed = loop_.now();
  client->creation_sequence = wanted.sequence;

  XdrWriter result;
  result.fixed(bytes_of(id.bytes)).u32(wanted.sequence).u32(wanted.flags & kBindsBackChannel);  // not persistent
  write_channel(result, limits);
  write_channel(result, wanted.back);
  return client->creation_result = result.take();
}

Outcome<std::shared_ptr<Session>> ClientTable::find_session(const Peer& peer, Id128 id) {
  const auto found = sessions_.find(id);
  if (found == sessions_.end() || found->second->client->name.peer != peer) return Code::badsession;
  if (!found->second->client->has_lost_state()) return found->second;
  // To the client this looks like a restart. It reclaims what the other file systems still have, and learns the rest.
  LOG(warn,
      "nfs: a client lost its locks, because for a whole lease it had no export, or this node could not reach a file "
      "system");
  expired_.add();
  remove_client(found->second->client, Lease::Phase::abandoned);
  return Code::badsession;
}

void ClientTable::destroy_session(const Session& session) {
  slots_ -= session.slots.size();
  --session.client->sessions;
  session.back_channel->bind(nullptr);
  std::erase(session.client->back_channels, session.back_channel);
  sessions_.erase(Id128(session.id));
}

Done ClientTable::destroy_client(const Peer& peer, uint64_t id) {
  TRY(const std::shared_ptr<Client> client, find_client(peer, id));
  if (client->sessions > 0 || client->has_state()) return Code::clientid_busy;
  remove_client(client, Lease::Phase::released);
  return {};
}

std::shared_ptr<Lease> ClientTable::lease_of(Client& client, Id128 file_system, const Address& peer) {
  ASSERT(!client.ended);
  std::erase_if(client.leases, [](const auto& entry) {
    return entry.second->phase() == Lease::Phase::released || entry.second->phase() == Lease::Phase::abandoned;
  });
  std::shared_ptr<Lease>& lease = client.leases[file_system];
  if (!lease) {
    lease = std::make_shared<Lease>(files_, file_system, peer, client.claimant(), lease_time_);
    background_.spawn(&Lease::renew_regularly, lease, background_.token());
  }
  return lease;
}

std::shared_ptr<Delegations> ClientTable::delegations_of(const std::shared_ptr<Client>& client,
                                                         const std::shared_ptr<Lease>& lease) {
  ASSERT(lease->phase() == Lease::Phase::active);
  std::shared_ptr<Delegations> delegations = lease->delegations.lock();
  if (delegations) return delegations;
  lease->delegations = delegations =
      std::make_shared<Delegations>(files_, boot_clock_, delegation_metrics_, client, lease, lease_time_);
  background_.spawn(&Delegations::run, delegations);
  return delegations;
}

Task<void> ClientTable::recall_delegations() {
  Deadline limit(loop_, loop_.now() + file::kRecallTime);
  Scope recalls(loop_);
  for (const auto& [id, client] : clients_) {
    for (const auto& [file_system, lease] : client->leases) {
      if (const auto delegations = lease->delegations.lock())
        recalls.spawn(&Delegations::release_all, delegations, limit.token());
    }
  }
  co_await recalls.join();
}

Task<void> ClientTable::expire_clients() {
  constexpr Duration kInterval = seconds(1);
  for (Time before = loop_.now(); !clients_.empty() && co_await loop_.sleep(kInterval, background_.token());) {
    // After a stall of this reactor, renewals may be waiting in the sockets.
    if (std::exchange(before, loop_.now()) + kInterval * 2 < loop_.now()) continue;
    for (auto at = clients_.begin(); at != clients_.end();) {
      const std::shared_ptr<Client> client = at++->second;
      if (client->calls_in_flight > 0 || client->renewed + lease_time_ > loop_.now()) continue;
      if (client->has_state()) expired_.add();
      remove_client(client, Lease::Phase::released);
    }
  }
  expiring_ = false;
}

}  // namespace cairn::nfs::v4
