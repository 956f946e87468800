// GuestOrder: keeps a guest from using a volume after a later guest has. Its caches and its requests in flight are
// stale then. The generations of daemons can't do that, since a restarted daemon gets a new one for its old guest.
//
// A guest gets a ticket when it starts or gets its disk, and shows it to each later daemon. The system group has the
// highest ticket that has used the volume. docs/design/block-gateways.md has the reasons.
//
// Invariants:
// - A guest's ticket is stored before its first request starts, and no daemon lowers the stored ticket.
// - After open(), no earlier daemon can change the record.
// - After open(), the stored ticket is above all that were issued before a recovery that lost writes.
// - No guest is current while an offer is stored, or may yet be.
#pragma once

#include <functional>
#include <optional>

#include "block/direct/direct_client.h"
#include "block/direct/guest_record.h"
#include "client/client.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::block {

class GuestOrder {
 public:
  // `own` is a writer that the manager has admitted.
  GuestOrder(Loop& loop, client::Client& client, DirectClient own);

  // `predecessor` is the writer before this one. This and claim() wait for as long as the cluster is unavailable.
  Task<Result<void>> open(std::optional<DirectClient> predecessor, CancelToken cancel);

  GuestTicket issue();
  // For a running guest whose disk was started by a daemon that issues no tickets.
  GuestTicket issue_late() { return record_.last_has_no_ticket ? issue() : GuestTicket(); }
  bool is_replaced(GuestTicket ticket) const { return ticket < record_.last; }
  bool is_current(GuestTicket ticket) const {
    return ticket == record_.last && !record_.last_has_no_ticket && !is_offered_;
  }
  // Before each request of a guest that is not current. Errors: permission_denied (the guest or this daemon has been
  // replaced), the token's reason.
  Task<Result<void>> claim(GuestTicket ticket, CancelToken cancel);
  // Stores the record again if the system group has lost it, as in a recovery.
  Task<Result<void>> restore(CancelToken cancel);

  static Error replaced_error();

  // True for the current guest, for a later one that has not claimed the volume yet, and for the last one if a host has
  // voided its offer.
  bool can_offer(GuestTicket from) const;
  // A guest offers the volume to its migrated copy. sync_offer() stores that, and any claim() withdraws it.
  // `layer` is the number of the volume's layer now. It reveals a rollback that precedes the commit.
  void offer(GuestTicket from, GuestTicket to, uint32_t layer);
  // The next sync_offer() stores it.
  void set_offer_open(bool is_open) { is_offer_open_ = is_open; }
  GuestTicket last() const { return record_.last; }
  bool is_offered() const { return is_offered_; }
  bool is_offered_to(GuestTicket ticket) const {
    if (unstored_offer_ && unstored_offer_->from == ticket) return true;
    return is_offered_ && (ticket == record_.last || record_.is_offered_to(ticket));
  }
  // One attempt, which also finds out whether this daemon is superseded.
  Task<Result<void>> sync_offer(CancelToken cancel);
  // Another daemon has asked for the offered volume, or has it. All calls fail from then on.
  bool is_superseded() const { return is_superseded_; }
  bool must_redeem(GuestTicket ticket) const {
    return is_offered_ && record_.is_offered_to(ticket) && ticket != record_.last;
  }
  // Returns the ticket with which the guest can claim(). The offer stays, in case the daemon dies before the guest has
  // that ticket. Errors: condition_failed (there is no such offer), and those of claim().
  Task<Result<GuestTicket>> redeem(GuestTicket ticket, CancelToken cancel);

 private:
  using Record = GuestRecord;
  using Edit = std::function<void(Record&)>;

  Task<Result<void>> update(Edit edit, CancelToken cancel);
  Task<Result<void>> try_update(const Edit* edit, CancelToken cancel);

  Loop& loop_;
  client::Client& client_;
  const DirectClient own_;
  Record record_;
  GuestTicket issued_;
  bool is_offered_ = false;
  bool is_offer_open_ = false;
  bool is_superseded_ = false;
  std::optional<HandoverOffer> unstored_offer_;
  std::optional<uint64_t> sent_serial_;  // of the last attempt to store it
  uint32_t offered_layer_ = 0;
  Semaphore claiming_;
};

}  // namespace cairn::block
