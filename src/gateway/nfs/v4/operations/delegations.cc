#include "gateway/nfs/v4/operations/delegations.h"

#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

enum Wish : uint32_t {
  kNoPreference = 0,
  kWantRead = 0x100,
  kWantWrite = 0x200,
  kWantAny = 0x300,
  kWantNone = 0x400,
  kWantCancel = 0x500,
};

}  // namespace

bool DelegationOffer::is_wanted(const file::op::Open& open) const {
  if (open.reclaim || operation_.delegation || open.added != file::Share{file::kMayRead}) return false;
  if (compound_.current->node.snapshot != 0) return false;
  const DelegationPolicy policy = compound_.shared.delegation_policy;
  const uint32_t wish = operation_.access & kWantedDelegationBits;
  if (wish == kNoPreference) return policy == DelegationPolicy::on;
  return (wish == kWantRead || wish == kWantAny) && policy != DelegationPolicy::off;
}

bool DelegationOffer::client_can_take_one(const Lease& lease) const {
  const Client& client = compound_.client();
  return compound_.shared.delegation_policy != DelegationPolicy::off && lease.phase() == Lease::Phase::active &&
         client.has_room_for_delegation() && client.working_back_channel() != nullptr;
}

void DelegationOffer::grant(Delegations& delegations, const file::Reply& reply) {
  const Target& target = *compound_.current;
  granted_ = delegations.grant(target.grant.handle_of(target.node), reply.file.after->ctime);
}

// Linux registers its local opens and locks only when it returns a delegation, so it gets this one back, as recalled.
// It would also keep its cached data in spite of newer attributes, so the reclaim of a changed file has to fail.
file::Status DelegationOffer::reclaim(const std::shared_ptr<Lease>& lease, const file::Reply& reply) {
  if (!reply.file.before || lease->phase() != Lease::Phase::active) return file::Status::not_reclaimable;
  const auto delegations = compound_.shared.clients.delegations_of(compound_.session->client, lease);
  granted_ = delegations->find(compound_.current->node);
  if (!granted_ && delegations->has_room()) grant(*delegations, reply);
  return granted_ ? file::Status::ok : file::Status::not_reclaimable;
}

Task<file::Reply> DelegationOffer::ask(std::shared_ptr<Lease> lease, file::op::Open open, bool resizes) {
  const file::Node node = compound_.current->node;
  const bool wanted = !resizes && is_wanted(open);
  compound_.client().needs_callbacks |= wanted;
  std::shared_ptr<Delegations> delegations = lease->delegations.lock();
  const bool asks = wanted && client_can_take_one(*lease);
  if (asks) {
    delegations = compound_.shared.clients.delegations_of(compound_.session->client, lease);
    co_await delegations->await_start(compound_.call.cancel);
  }
  const bool claims = delegations && (asks || delegations->find(node));
  const file::LeaseClaim claim = claims ? delegations->claim() : file::LeaseClaim();
  open.hold = lease->next_hold();
  open.share = lease->open_files.at(node).granted_or_in_flight();
  file::Reply reply = co_await compound_.ask(open, {}, {}, claim);
  is_contended_ = asks && delegations->has_room();
  if (claims && delegations->accept(claim, reply, node.inode, asks && client_can_take_one(*lease)))
    grant(*delegations, reply);
  if (reply.ok() && operation_.reclaims_delegation) reply.status = reclaim(lease, reply);
  co_return reply;
}

void DelegationOffer::write_result() const {
  enum Type : uint32_t { kNone = 0, kRead = 1, kNoneWithReason = 3 };
  enum Reason : uint32_t { kNotWanted = 0, kContention = 1, kResource = 2, kNoWriteDelegations = 4, kCancelled = 7 };
  XdrWriter& out = compound_.out;
  const uint32_t wish = operation_.access & kWantedDelegationBits;
  if (granted_) {
    write_state_id(out.u32(kRead), compound_.client().id_of(*granted_->state));
    // An ACE that allows nothing, so that the client sends ACCESS for each user.
    out.flag(granted_->is_recalled).u32(0).u32(0).u32(0).opaque({});
  } else if (wish == kNoPreference) {
    out.u32(kNone);
  } else if (wish == kWantRead || wish == kWantAny) {
    out.u32(kNoneWithReason).u32(is_contended_ ? kContention : kResource).flag(false);  // No callback will offer one.
  } else {
    out.u32(kNoneWithReason)
        .u32(wish == kWantWrite    ? kNoWriteDelegations
             : wish == kWantCancel ? kCancelled
                                   : kNotWanted);
  }
}

Task<Done> confirm_delegation(Compound& compound, const Lease& lease) {
  const std::shared_ptr<Delegations> delegations = lease.delegations.lock();
  const auto delegation = delegations ? delegations->find(compound.current->node) : nullptr;
  if (!delegation || !delegation->is_recalled) co_return Done();
  CO_TRY(const file::Reply reply, co_await compound.require(file::op::GetAttributes()));
  if (reply.file.after->ctime == delegation->ctime || delegation->is_ending) co_return Done();
  co_await delegations->end(delegation, Delegations::End::revoked);
  co_return Code::deleg_revoked;
}

Task<Done> perform(Compound& compound, const args::ReturnDelegation& operation) {
  CO_TRY(const Target* target, compound.target());
  CO_TRY(const std::shared_ptr<State> state, compound.state_of(*target, operation.state));
  if (!state->is_delegation) co_return Code::bad_stateid;
  const std::shared_ptr<Delegations> delegations = state->lease->delegations.lock();
  ASSERT(delegations && delegations->find(state->node));
  co_await delegations->end(delegations->find(state->node), Delegations::End::returned);
  co_return Done();
}

}  // namespace cairn::nfs::v4
