#include "block/guest_order.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/direct/last_writer.h"
#include "block/held_volume.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

constexpr Duration kLastGuestRetryPause = milliseconds(100);

// The identity changes if the lock file is removed.
bool has_same_socket(const DirectClient& one, const DirectClient& other) {
  return one.identity == other.identity || (one.host == other.host && one.socket == other.socket);
}

bool has_voided_offer(const GuestRecord& record, GuestTicket from) {
  return record.last == from && record.offer && record.offer->from == from &&
         record.offer->to == voided_ticket(record.offer->to);
}

}  // namespace

GuestOrder::GuestOrder(Loop& loop, client::Client& client, DirectClient own)
    : loop_(loop), client_(client), own_(std::move(own)), issued_{.generation = own_.generation}, claiming_(loop, 1) {
  ASSERT(!own_.read_only);
}

Task<Result<void>> GuestOrder::open(std::optional<DirectClient> predecessor, CancelToken cancel) {
  return update(
      [this, predecessor = std::move(predecessor)](Record& record) {
        // A successor that is still alive asks again.
        if (record.offer) {
          record.offer->successor = {};
          record.offer->is_open = false;
        }
        if (!predecessor || record.covers(*predecessor)) return;
        record.offer.reset();
        // The predecessor has left no record, as daemons of earlier releases do, and may have had a guest.
        record.last_has_no_ticket = has_same_socket(*predecessor, own_);
        if (!record.last_has_no_ticket) record.last = std::max(record.last, issued_);
      },
      cancel);
}

GuestTicket GuestOrder::issue() {
  // The stored one is ahead if the system group has lost changes.
  issued_ = std::max(issued_, record_.last);
  ++issued_.sequence;
  return issued_;
}

Task<Result<void>> GuestOrder::claim(GuestTicket ticket, CancelToken cancel) {
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  ASSERT(!ticket.is_provisional());
  const Edit advance = [this, ticket](Record& record) {
    if (record.last <= ticket) record = {.last = ticket, .offer_serial = record.offer_serial + (is_offered_ ? 1 : 0)};
  };
  if (!is_current(ticket) && !is_replaced(ticket)) {
    CO_TRY(co_await update(advance, cancel));
    if (record_.last == ticket) {
      is_offered_ = false;
      unstored_offer_.reset();
    }
  }
  if (cancel.cancelled()) co_return Error(cancel.reason());
  if (is_current(ticket)) co_return Result<void>{};
  co_return replaced_error();
}

Error GuestOrder::replaced_error() {
  return {Errc::permission_denied,
          "another guest has used the volume since this one started, or a recovery has lost writes: shut this "
          "one down, and start it again only when no other runs"};
}

bool GuestOrder::can_offer(GuestTicket from) const {
  // A guest that has reconnected resumes unnoticed, so its last offer can still be stored. A valid one must stay,
  // because the guest may instead be the paused source of a migration.
  if (!unstored_offer_ && has_voided_offer(record_, from)) return true;
  return is_current(from) || (!from.is_provisional() && from > record_.last && !is_offered_to(from));
}

void GuestOrder::offer(GuestTicket from, GuestTicket to, uint32_t layer) {
  ASSERT(can_offer(from) && to.is_migrated());
  is_offered_ = true;
  sent_serial_.reset();
  unstored_offer_ = {.from = from, .to = to, .source = own_.identity};
  // A volume that joins another family can get a lower number.
  offered_layer_ = std::max(layer, record_.voided_in_layer());
}

Task<Result<void>> GuestOrder::sync_offer(CancelToken cancel) {
  if (!is_offered_) co_return Result<void>{};
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  const std::optional<HandoverOffer> added = unstored_offer_;
  const Edit add = [this, added, layer = offered_layer_](Record& record) {
    if (record.offer) record.offer->is_open = is_offer_open_;
    if (!added) return;
    // A guest that has not used the volume claims it in the same commit.
    if (record.last < added->from) record = {.last = added->from, .offer_serial = record.offer_serial};
    // The digest must differ, or the copy that a host's write has outdated would match again.
    const bool replaces = has_voided_offer(record, added->from) && !record.is_offered_to(voided_ticket(added->to));
    if ((record.offer && !replaces) || record.last != added->from || record.voided_in_layer() > layer) return;
    // An attempt with an unknown outcome may have stored the offer, and it has been voided since.
    if (sent_serial_ && record.offer_serial != *sent_serial_ && record.offer_serial + 1 != *sent_serial_) return;
    record.offer = added;
    sent_serial_ = ++record.offer_serial;
  };
  const bool was_open = record_.offer && record_.offer->is_open;
  CO_TRY(co_await try_update(&add, cancel));
  if (!was_open && record_.offer && record_.offer->is_open)
    LOG(info, "the front end has left, so a guest that already waits at another daemon may take the volume");
  // Another guest has made an offer meanwhile, which the next call stores.
  if (unstored_offer_ && (!added || added->from != unstored_offer_->from)) co_return Result<void>{};
  if (added && record_.offer) LOG(info, "the disk has stopped, and the volume is offered for a migration");
  unstored_offer_.reset();
  // A cancelled claim() may have withdrawn it.
  is_offered_ = record_.offer.has_value();
  co_return Result<void>{};
}

Task<Result<GuestTicket>> GuestOrder::redeem(GuestTicket ticket, CancelToken cancel) {
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  const GuestTicket next = issue();
  const Edit advance = [ticket, next](Record& record) {
    if (record.is_offered_to(ticket)) record.last = std::max(record.last, next);
  };
  CO_TRY(co_await update(advance, cancel));
  if (record_.last != next) co_return Error(Errc::condition_failed, "the offer has been withdrawn");
  co_return next;
}

Task<Result<void>> GuestOrder::restore(CancelToken cancel) {
  if (record_.writer_generation == 0) co_return Result<void>{};  // open() has yet to store it
  CO_TRY(co_await claiming_.take(1, cancel));
  const Turn turn(claiming_);
  // The records of a deleted volume must not come back.
  CO_TRY(const auto writer, co_await load_last_writer(client_, own_.volume, {.cancel = cancel}));
  if (!writer) co_return Error(Errc::not_found);
  const Edit keep = [](Record&) {};
  co_return co_await try_update(&keep, cancel);
}

Task<Result<void>> GuestOrder::update(Edit edit, CancelToken cancel) {
  co_return co_await retry(
      loop_, {kLastGuestRetryPause}, Time::never(), cancel, [&] { return try_update(&edit, cancel); },
      [](Errc code) { return is_outage(code) || code == Errc::condition_failed; });
}

Task<Result<void>> GuestOrder::try_update(const Edit* edit, CancelToken cancel) {
  CO_TRY(LoadedGuestRecord loaded, co_await load_guest_record(client_, own_.volume, {.cancel = cancel}));
  if (is_offered_ && !loaded.guest_value) co_return Error(Errc::not_found, "the volume has been deleted");
  Record record = loaded.record;
  const bool is_opening = record_.writer_generation == 0;
  // A recovery can bring back an offer that this daemon has withdrawn.
  if (!is_opening && !is_offered_) record.offer.reset();
  const bool has_successor = !is_opening && record.offer && !record.offer->successor.is_zero();
  if (has_successor || record.writer_generation > own_.generation) {
    is_superseded_ = is_offered_;
    co_return Error(Errc::permission_denied, "another daemon has taken over the volume");
  }
  const GuestTicket lowest{.generation = generation_floor(client_)};
  if (own_.generation < lowest.generation)
    co_return Error(Errc::permission_denied, "the cluster has lost writes in a recovery: restart this daemon");
  if (record.last < record_.last) record = record_;
  (*edit)(record);
  if (record.last < lowest) record = {.last = lowest, .offer_serial = record.offer_serial};
  record.writer_generation = own_.generation;
  CO_TRY(co_await store_guest_record(client_, own_.volume, std::move(loaded), record, {.cancel = cancel}));
  record_ = record;
  if (is_opening) is_offered_ = record.offer.has_value();
  co_return Result<void>{};
}

}  // namespace cairn::block
