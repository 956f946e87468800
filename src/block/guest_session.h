// GuestSession: a daemon's access to its volume, which follows a guest that migrates. The daemon either has a
// DirectSession, or is on standby. docs/design/block-gateways.md has the reasons.
//
//   source                          system group                destination, on standby
//   the queues stop: offer() ─────▶ offer
//                                   offer + successor ◀──────── admit(): its guest matches the offer
//   leaves, and is on standby ◀──── (polled)                    joins, without the wait of a takeover
//                                   offer + new ticket ◀─────── the front end gets that ticket
//                                   new ticket ◀─────────────── the first request starts
//
// Until the last step, the source's guest can take the volume back in the same way.
//
// Invariant: a session is given up only when no request uses it: the volume is offered, or the only connected guest has
// not used it.
#pragma once

#include <functional>
#include <memory>

#include "block/direct_session.h"

namespace cairn::block {

struct Guest {
  GuestTicket ticket{};
  // Saves a new ticket where the next daemon finds it.
  std::function<Result<void>(GuestTicket)> save{};
  bool has_used_volume = false;  // on this connection

  Result<void> replace_ticket(GuestTicket next) {
    if (save) TRY(save(next));
    ticket = next;
    return {};
  }
};

// Scans the catalog only if the volume no longer has that name. Errors: not_found, and those of the client.
Task<Result<VolumeRecord>> load_volume_record(client::Client& client, Id128 id, std::string name, CancelToken cancel);

class GuestSession {
 public:
  GuestSession(DirectSession::Context context, DirectClient own);

  // As DirectSession::open(). But unless it had the volume last, a daemon begins on standby if it is `incoming`, or is
  // the source of an unfinished handover. `info` is for that time.
  Task<Result<void>> open(VolumeInfo info, bool incoming, CancelToken cancel);
  // As DirectSession has them. The tokens of all other calls have been cancelled.
  Task<void> leave();
  Task<void> close();

  bool is_on_standby() const { return session_ == nullptr; }
  // On standby, the size is polled.
  const VolumeInfo& info() const { return session_ ? session_->volume().info() : info_; }
  // A writer's is valid from admit() until offer().
  HeldVolume& volume() { return session_->volume(); }

  // The rest is for writers. These four are as GuestOrder has them.
  GuestTicket issue() { return session_ ? order().issue() : GuestTicket::pending(); }
  GuestTicket issue_late() { return session_ ? order().issue_late() : GuestTicket::refused(); }
  bool is_current(GuestTicket ticket) const { return session_ && order().is_current(ticket); }
  bool is_replaced(GuestTicket ticket) const;

  // After open(). No offers are made, and the front end refuses to migrate or save its guest.
  void forbid_migration() { allows_migration_ = false; }
  bool can_migrate() const { return allows_migration_; }
  // Such a guest must complete no request at all before admit(), since its queues identify it.
  bool is_in_handover(GuestTicket ticket) const {
    return !session_ || ticket.is_provisional() || order().is_offered_to(ticket);
  }
  // Makes the guest current, which may change its ticket. It waits for as long as the cluster is unavailable.
  // Errors: permission_denied, not_found, the token's reason.
  Task<Result<void>> admit(Guest* guest, CancelToken cancel);
  bool can_offer(GuestTicket from) const { return session_ && can_migrate() && order().can_offer(from); }
  // The guest has stopped its queues, and no request is in flight.
  void offer(GuestTicket from, GuestTicket to);
  // A guest that migrates while its disk is reset has no rings to match an offer. So for some minutes after the front
  // end has left, the offer is open to a new guest that was already connected to another daemon, as the destination
  // of a migration is. No request is in flight at either call.
  void on_connect();
  void on_disconnect(bool has_started_disk);

 private:
  GuestOrder& order() const { return *session_->guests(); }
  Task<Result<bool>> begins_on_standby(bool incoming, CancelToken cancel);
  Task<Result<void>> join(bool waits_for_slot, CancelToken cancel);
  // One step of admit() each. Errors that ask for another try: condition_failed, already_exists, those of an outage.
  Task<Result<void>> acquire(GuestTicket ticket, CancelToken cancel);
  Task<Result<void>> claim(Guest* guest, CancelToken cancel);
  // True: another daemon wants the offered volume or has it, and this one is now on standby.
  Task<bool> release_if_superseded();
  Task<void> release();
  Task<Result<void>> refresh_info(CancelToken cancel);
  // Loads the record, and updates may_be_late_.
  Task<Result<LoadedGuestRecord>> observe_offer(CancelToken cancel);
  Task<void> watch_offers();

  const DirectSession::Context context_;
  const DirectClient own_;
  VolumeInfo info_;
  std::unique_ptr<DirectSession> session_;  // Invariant: it is open, and changes only under lock_
  Semaphore lock_;
  Event may_be_offered_;
  // The ticket that matched a valid offer during this admit(). That copy runs, so a host's later write is no reason to
  // refuse it.
  std::optional<GuestTicket> matched_;
  Time polls_fast_until_{};
  std::optional<Time> disconnected_at_;
  bool allows_migration_ = true;
  uint64_t connection_count_ = 0;
  bool may_be_late_ = false;  // The front end may have connected after the offer was opened.
  Scope scope_;
};

}  // namespace cairn::block
