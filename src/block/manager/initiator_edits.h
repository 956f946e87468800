// InitiatorEdits: the changes that initiators cause: reservations, and joining a family for a range clone.
// volume_manager.h describes the calls.
//
// Invariants:
// - A command that fences an initiator pauses the volume, so none of its writes is in flight afterwards.
// - A receipt is checked under the change lock and stored in the batch of its change, which therefore applies once.
#pragma once

#include "block/manager/change_queue.h"
#include "block/volumes/stored_volume.h"

namespace cairn::block {

// An editor that erases the reservations that do not persist through power loss.
Result<void> forget_reservations(CatalogEdit& edit);

class InitiatorEdits final : public CatalogKeeper {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  InitiatorEdits(Loop& loop, client::Client& client, const ManagerTerm& term, ChangeQueue& changes,
                 Semaphore& change_lock)
      : loop_(loop), client_(client), term_(term), changes_(changes), change_lock_(change_lock) {}

  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, CallContext context) override;
  Task<Result<void>> reserve_once(Id128 volume, ReservationCommand command, kv::Mutation receipt, CallContext context);
  Task<Result<void>> join_family(Id128 volume, Id128 relative, CallContext context) override;
  Task<Result<void>> release_hosts_of(uint16_t gateway);

 private:
  Loop& loop_;
  client::Client& client_;
  const ManagerTerm& term_;
  ChangeQueue& changes_;
  Semaphore& change_lock_;
};

}  // namespace cairn::block
