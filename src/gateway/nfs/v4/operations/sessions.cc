// Operations on client IDs and sessions. SEQUENCE is the Service's.
#include <vector>

#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {

Task<Done> perform(Compound& compound, const args::ExchangeId& operation) {
  constexpr uint32_t kNoParallelNfs = 0x1'0000;
  constexpr uint32_t kConfirmed = 0x8000'0000;
  const ClientName name{compound.peer, host_of(compound.call.local), hash_of(operation.owner)};
  CO_TRY(const auto client, compound.shared.clients.exchange_id(name, operation, compound.call.head.caller.uid));
  XdrWriter& out = compound.out;
  out.u64(client->id).u32(client->creation_sequence + 1).u32(kNoParallelNfs | (client->confirmed ? kConfirmed : 0));
  out.u32(0);  // no state protection
  // One owner and scope for the cluster tell clients that handles and locks mean the same on each node. The minor ID
  // differs with the address, since a session can't span two.
  const std::string cluster = "cairn-" + compound.shared.cluster.to_string();
  out.u64(hash_of(bytes_of(name.server))).opaque(cluster).opaque(cluster).u32(0);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::CreateSession& operation) {
  CO_TRY(const std::string result,
         compound.shared.clients.create_session(compound.call, operation, compound.arguments.minor_version));
  compound.out.fixed(result);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::DestroySession& operation) {
  CO_TRY(const auto session, compound.shared.clients.find_session(compound.peer, operation.session));
  if (session == compound.session && compound.index + 1 < compound.arguments.operations.size())
    co_return Code::not_only_op;
  compound.shared.clients.destroy_session(*session);
  co_return Done();
}

// Without state protection, every connection is bound to the fore channels that it uses.
Task<Done> perform(Compound& compound, const args::BindConnection& operation) {
  enum Direction : uint32_t { kFore = 1, kBack = 2, kBoth = 3, kBackOrBoth = 7 };
  if (compound.index > 0) co_return Code::not_only_op;
  CO_TRY(const auto session, compound.shared.clients.find_session(compound.peer, operation.session));
  const uint32_t direction = operation.direction == kBackOrBoth ? kBoth : operation.direction;
  if (direction < kFore || direction > kBoth) co_return Code::inval;
  if (direction != kFore) session->back_channel->bind(compound.call.reverse);
  compound.out.fixed(bytes_of(operation.session.bytes)).u32(direction).flag(false);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Callbacks& operation) {
  compound.session->back_channel->configure(operation);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::DestroyClient& operation) {
  co_return compound.shared.clients.destroy_client(compound.peer, operation.client);
}

Task<Done> perform(Compound& compound, const args::ReclaimComplete& operation) {
  // That form is for a file system that has migrated, and none does.
  if (operation.one_file_system) co_return compound.current ? Done() : Code::nofilehandle;
  if (std::exchange(compound.client().reclaim_complete, true)) co_return Code::complete_already;
  std::vector<std::shared_ptr<Lease>> leases;
  for (const auto& [file_system, lease] : compound.client().leases) leases.push_back(lease);
  for (const auto& lease : leases) co_await lease->end_reclaim(compound.context());
  co_return Done();
}

}  // namespace cairn::nfs::v4
