#include "block/cluster/cluster_records.h"

#include <fmt/core.h>

#include "block/catalog/records.pb.h"
#include "client/pagers.h"
#include "control/sealed_message.h"

namespace cairn::block {
namespace {

// They continue the types of records.cc.
enum class RosterType : uint8_t { manager = 37, session = 38 };
constexpr uint8_t kRosterVersion = 1;
constexpr const char* kDirectPrefix = "gw/direct/";

}  // namespace

std::string ManagerRecord::encode() const {
  proto::Manager out;
  out.set_epoch(epoch);
  out.set_node(control::id_bytes(node));
  out.set_lease(control::id_bytes(lease));
  return control::seal_message(RosterType::manager, kRosterVersion, out);
}

Result<ManagerRecord> ManagerRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "the volume manager's record";
  TRY(const auto in, control::unseal_message<proto::Manager>(RosterType::manager, kRosterVersion, kWhat, bytes));
  ManagerRecord out{.epoch = in.epoch()};
  TRY(out.node, control::parse_id(in.node(), kWhat));
  TRY(out.lease, control::parse_id(in.lease(), kWhat));
  return out;
}

std::string SessionRecord::key() const {
  return direct ? kDirectPrefix + direct->slot().to_string() : fmt::format("{}{:05}", ManagerRecord::key(), gateway);
}

std::string SessionRecord::encode() const {
  proto::Session out;
  out.set_gateway(gateway);
  out.set_process(control::id_bytes(id.process));
  out.set_sequence(id.sequence);
  out.set_revoked(revoked);
  if (direct) out.set_direct(direct->encode());
  return control::seal_message(RosterType::session, kRosterVersion, out);
}

Result<SessionRecord> SessionRecord::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "a gateway's session record";
  TRY(const auto in, control::unseal_message<proto::Session>(RosterType::session, kRosterVersion, kWhat, bytes));
  if ((in.gateway() == 0) == in.direct().empty() || in.gateway() > Paths::kMostGateways) {
    return Error(Errc::corrupt, fmt::format("{}: gateway number {} is out of range", kWhat, in.gateway()));
  }
  SessionRecord out{
      .gateway = static_cast<uint16_t>(in.gateway()), .id = {.sequence = in.sequence()}, .revoked = in.revoked()};
  TRY(out.id.process, control::parse_id(in.process(), kWhat));
  if (!in.direct().empty()) {
    TRY(out.direct, DirectClient::decode(in.direct()));
  }
  return out;
}

std::string receipt_key(uint16_t gateway) { return fmt::format("gw/receipt/{:05}", gateway); }

bool Roster::grants_lease(uint16_t gateway, const SessionId& id) const {
  const auto found = sessions.find(gateway);
  return found != sessions.end() && found->second.id == id && !found->second.revoked;
}

Task<Result<Roster>> Roster::load(client::Client& client, client::CallContext context) {
  const std::string prefix = ManagerRecord::key();
  const kv::ScanOptions range{.begin = prefix, .end = prefix + '~'};
  // It fits one page, but a page ends early before a corrupt block.
  CO_TRY(const auto items, co_await client::scan_all(client, client.system_group(), range, context));
  Roster roster;
  for (const auto& [key, value] : items) {
    if (key == prefix) {
      CO_TRY(roster.manager, ManagerRecord::decode(value));
    } else {
      CO_TRY(const SessionRecord session, SessionRecord::decode(value));
      roster.sessions[session.gateway] = session;
    }
  }
  co_return roster;
}

Task<Result<Roster>> Roster::load_for(Gateway owner, client::Client& client, client::CallContext context) {
  Roster roster;
  CO_TRY(const auto manager, co_await client.kv_get(client.system_group(), ManagerRecord::key(), context));
  if (!manager) co_return roster;
  CO_TRY(roster.manager, ManagerRecord::decode(*manager));
  const std::string key = SessionRecord{.gateway = owner.number, .direct = owner.direct}.key();
  CO_TRY(const auto session, co_await client.kv_get(client.system_group(), key, context));
  if (!session) co_return roster;
  CO_TRY(roster.sessions[owner.number], SessionRecord::decode(*session));
  co_return roster;
}

Task<Result<std::vector<SessionRecord>>> load_direct_sessions(client::Client& client, client::CallContext context) {
  const kv::ScanOptions range{.begin = kDirectPrefix, .end = std::string(kDirectPrefix) + '~'};
  CO_TRY(const auto items, co_await client::scan_all(client, client.system_group(), range, context));
  std::vector<SessionRecord> sessions;
  for (const auto& [key, value] : items) {
    CO_TRY(sessions.emplace_back(), SessionRecord::decode(value));
  }
  co_return sessions;
}

}  // namespace cairn::block
