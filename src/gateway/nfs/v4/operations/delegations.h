// The part of OPEN and LOCK that is about delegations.
#pragma once

#include <cstdint>
#include <memory>

#include "gateway/nfs/v4/compound.h"

namespace cairn::nfs::v4 {

inline constexpr uint32_t kWantedDelegationBits = 0xff00;  // of an OPEN's access

// Decides whether one OPEN gets a delegation.
class DelegationOffer {
 public:
  DelegationOffer(Compound& compound, const args::Open& operation) : compound_(compound), operation_(operation) {}

  // Sends the OPEN of the current file to the leader. `resizes`: a change of the file follows.
  Task<file::Reply> ask(std::shared_ptr<Lease> lease, file::op::Open open, bool resizes);
  // open_delegation4
  void write_result() const;

 private:
  bool is_wanted(const file::op::Open& open) const;
  bool client_can_take_one(const Lease& lease) const;
  file::Status reclaim(const std::shared_ptr<Lease>& lease, const file::Reply& reply);
  void grant(Delegations& delegations, const file::Reply& reply);

  Compound& compound_;
  const args::Open& operation_;
  std::shared_ptr<Delegation> granted_;
  bool is_contended_ = false;
};

// Before the client registers an open or a lock of the current file that it may have granted locally. If the file has
// changed since its delegation lost the lease, that is revoked. Errors: deleg_revoked.
Task<Done> confirm_delegation(Compound& compound, const Lease& lease);

}  // namespace cairn::nfs::v4
