#include "block/guest_session.h"

#include <utility>

#include "base/log.h"
#include "block/direct/last_writer.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

// A migrated guest resumes soon after its queues have stopped. A paused one can stay so for days.
constexpr Duration kFastHandoverPoll = milliseconds(25);
constexpr Duration kFastHandoverPollTime = seconds(3);
constexpr Duration kSlowHandoverPoll = milliseconds(500);
// The source stores its offer after its queues have stopped, and may have to rejoin first.
constexpr Duration kHandoverTimeout = seconds(30);
// A front end that is alive has reconnected by then.
constexpr Duration kOpenOfferDelay = seconds(3);
// Enough for a boot. It ends, since an outdated guest that wakes from a suspend looks new too.
constexpr Duration kOpenOfferTime = seconds(300);
constexpr Duration kLastOfferTimeout = seconds(2);
constexpr Duration kStandbyRefreshTimeout = seconds(2);
constexpr Duration kDeletedVolumePoll = seconds(60);

Error no_matching_offer() { return {Errc::condition_failed, "the volume is not offered to this guest"}; }

Error not_handed_over() {
  return {
      Errc::permission_denied,
      "the volume was not handed over to this guest, because its memory is from an outdated snapshot, the volume was "
      "rolled back, attached to a target or changed by a host, another guest or daemon has it, or the source's daemon "
      "was down: quit this QEMU, then resume the source's guest if there is one, or else stop the other daemon and "
      "boot the guest again"};
}

}  // namespace

Task<Result<VolumeRecord>> load_volume_record(client::Client& client, Id128 id, std::string name, CancelToken cancel) {
  const std::string key = VolumeRecord{.name = std::move(name)}.key();
  auto stored = co_await client.kv_get(client.system_group(), key, {.cancel = cancel});
  // A client key may not read the name that its volume had before.
  if (!stored && stored.code() != Errc::permission_denied) co_return std::move(stored).error();
  if (stored && *stored) {
    CO_TRY(VolumeRecord record, VolumeRecord::decode(**stored));
    if (record.id == id) co_return record;
  }
  const std::string prefix = VolumeRecord().key();
  for (client::KeyPager pages(client, client.system_group(), {.begin = prefix, .end = kv::prefix_end(prefix)});
       pages.more();) {
    CO_TRY(const auto items, co_await pages.next({.cancel = cancel}));
    for (const kv::KeyValue& item : items) {
      CO_TRY(VolumeRecord record, VolumeRecord::decode(item.value));
      if (record.id == id) co_return record;
    }
  }
  co_return Error(Errc::not_found);
}

GuestSession::GuestSession(DirectSession::Context context, DirectClient own)
    : context_(std::move(context)),
      own_(std::move(own)),
      lock_(context_.loop, 1),
      may_be_offered_(context_.loop),
      scope_(context_.loop) {}

Task<Result<void>> GuestSession::open(VolumeInfo info, bool incoming, CancelToken cancel) {
  CO_TRY(co_await lock_.take(1, cancel));
  const Turn turn(lock_);
  info_ = std::move(info);
  const auto decide = [&] { return begins_on_standby(incoming, cancel); };
  CO_TRY(const bool standby,
         co_await retry(context_.loop, {kSlowHandoverPoll}, Time::never(), cancel, decide, &is_outage));
  if (!standby) co_return co_await join(true, cancel);
  if (cancel.cancelled()) co_return Error(cancel.reason());
  scope_.spawn(&GuestSession::watch_offers, this);
  LOG(info, "on standby until a guest migrates here");
  co_return Result<void>{};
}

Task<Result<bool>> GuestSession::begins_on_standby(bool incoming, CancelToken cancel) {
  if (own_.read_only) co_return false;
  CO_TRY(const auto last, co_await load_last_writer(context_.client, own_.volume, {.cancel = cancel}));
  if (last && last->identity == own_.identity) co_return false;
  if (incoming || !last) co_return incoming;
  CO_TRY(const auto loaded, co_await load_guest_record(context_.client, own_.volume, {.cancel = cancel}));
  co_return loaded.record.offer&& loaded.record.offer->source == own_.identity;
}

Task<Result<void>> GuestSession::join(bool waits_for_slot, CancelToken cancel) {
  ASSERT(!session_);
  if (cancel.cancelled()) co_return Error(cancel.reason());
  DirectSession::Context context = context_;
  context.waits_for_slot = waits_for_slot;
  auto session = std::make_unique<DirectSession>(std::move(context), own_);
  Result<void> opened = co_await session->open(cancel);
  if (opened && cancel.cancelled()) opened = Error(cancel.reason());
  if (!opened) {
    co_await session->leave();
    co_await session->close();
    co_return opened;
  }
  session_ = std::move(session);
  may_be_offered_.set();
  if (!own_.read_only && scope_.running() == 0) scope_.spawn(&GuestSession::watch_offers, this);
  co_return opened;
}

bool GuestSession::is_replaced(GuestTicket ticket) const {
  return ticket == GuestTicket::refused() || (!is_in_handover(ticket) && order().is_replaced(ticket));
}

Task<Result<void>> GuestSession::admit(Guest* guest, CancelToken cancel) {
  CO_TRY(co_await lock_.take(1, cancel));
  const Turn turn(lock_);
  matched_.reset();
  Duration waited{};
  while (!cancel.cancelled()) {
    if (is_current(guest->ticket)) co_return Result<void>{};
    if (guest->ticket == GuestTicket::refused()) co_return not_handed_over();
    const Result<void> step = co_await (session_ ? claim(guest, cancel) : acquire(guest->ticket, cancel));
    if (step || co_await release_if_superseded()) continue;
    // A replaced daemon starts over for an incoming guest, which still needs a matching offer.
    const bool is_incoming = guest->ticket.is_migrated() && !guest->has_used_volume;
    if (step.code() == Errc::condition_failed && is_incoming && session_ && session_->has_ended()) {
      co_await release();
      continue;
    }
    const bool is_taken = step.code() == Errc::already_exists;
    if (!is_taken && step.code() != Errc::condition_failed && !is_outage(step.code())) co_return step;
    const Duration pause = is_taken || waited > kFastHandoverPollTime ? kSlowHandoverPoll : kFastHandoverPoll;
    CO_TRY(co_await context_.loop.sleep(pause, cancel));
    if (!is_outage(step.code())) waited = waited + pause;
    if (waited > kHandoverTimeout && guest->ticket.is_provisional()) {
      CO_TRY(guest->replace_ticket(GuestTicket::refused()));
    }
  }
  co_return Error(cancel.reason());
}

Task<Result<void>> GuestSession::acquire(GuestTicket ticket, CancelToken cancel) {
  CO_TRY(const auto loaded, co_await observe_offer(cancel));
  GuestRecord record = loaded.record;
  const bool is_open = record.offer && record.offer->is_open && !may_be_late_ && ticket == GuestTicket::pending();
  if (record.is_offered_to(ticket) && std::exchange(matched_, ticket) != ticket)
    LOG(info, "the guest matches the offer; asking for the volume");
  if (is_open || record.is_offered_to(ticket) || (matched_ == ticket && record.is_offered_to(voided_ticket(ticket)))) {
    record.offer->successor = own_.identity;
    CO_TRY(co_await store_guest_record(context_.client, own_.volume, loaded, record, {.cancel = cancel}));
  } else if (ticket.is_migrated()) {
    co_return no_matching_offer();
  } else if (!ticket.is_provisional() && ticket < record.last) {
    co_return GuestOrder::replaced_error();
  }
  // Without an offer, this is a takeover like that of a daemon that starts.
  const Result<void> joined = co_await join(false, cancel);
  if (joined) LOG(info, "this daemon now has the volume");
  // The volume also seems gone to a writer that another one has overtaken. Only a deleted one loses its record.
  const bool is_taken = is_direct_refusal(joined.code()) || (joined.code() == Errc::not_found && loaded.guest_value);
  if (is_taken) co_return Error(Errc::already_exists, joined.error().message());
  co_return joined;
}

Task<Result<void>> GuestSession::claim(Guest* guest, CancelToken cancel) {
  GuestOrder& guests = order();
  if (guest->ticket == GuestTicket::pending()) CO_TRY(guest->replace_ticket(guests.issue()));
  if (guest->ticket.is_migrated()) CO_TRY(co_await guests.sync_offer(cancel));
  const GuestTicket shown = guest->ticket;
  const bool is_voided_since = matched_ == shown && guests.is_offered_to(voided_ticket(shown));
  const GuestTicket offered = is_voided_since ? voided_ticket(shown) : shown;
  if (shown.is_migrated()) {
    if (!guests.is_offered_to(offered)) co_return no_matching_offer();
    matched_ = shown;
  }
  if (guests.must_redeem(offered)) {
    CO_TRY(const GuestTicket next, co_await guests.redeem(offered, cancel));
    // A queue that has started meanwhile can reveal that this is another copy of the guest.
    if (guest->ticket != shown) co_return no_matching_offer();
    CO_TRY(guest->replace_ticket(next));
  }
  const Result<void> claimed = co_await guests.claim(guest->ticket, cancel);
  // The batch of a cancelled redeem() may have been applied only now.
  if (!claimed && guests.must_redeem(guest->ticket)) co_return Error(Errc::condition_failed);
  co_return claimed;
}

void GuestSession::offer(GuestTicket from, GuestTicket to) {
  ASSERT(can_offer(from));
  order().offer(from, to, session_->layer_number());
  polls_fast_until_ = context_.loop.now() + kFastHandoverPollTime;
  may_be_offered_.set();
}

void GuestSession::on_connect() {
  disconnected_at_.reset();
  may_be_late_ = true;
  ++connection_count_;
  // A migration can take less time than a poll.
  if (!session_) may_be_offered_.set();
  if (session_) order().set_offer_open(false);
}

void GuestSession::on_disconnect(bool has_started_disk) {
  if (!session_) return;
  disconnected_at_ = context_.loop.now();
  // No stop has made an offer. This one replaces no guest, and its digest is that of no copy.
  if (!has_started_disk && !session_->has_ended() && !order().is_offered() && can_offer(order().last())) {
    offer(order().last(), GuestTicket::migrated(static_cast<uint32_t>(context_.loop.rng().next())));
  }
}

Task<bool> GuestSession::release_if_superseded() {
  if (!session_ || !order().is_superseded()) co_return false;
  co_await release();
  LOG(info, "the volume is handed over; on standby until a guest migrates here");
  co_return true;
}

Task<void> GuestSession::release() {
  info_ = info();
  const std::unique_ptr<DirectSession> session = std::move(session_);
  co_await session->leave();
  co_await session->close();
  may_be_offered_.set();
}

Task<Result<void>> GuestSession::refresh_info(CancelToken cancel) {
  // A session that opens closes the client.
  CO_TRY(co_await lock_.take(1, cancel));
  const Turn turn(lock_);
  if (session_) co_return Result<void>{};
  Deadline soon(context_.loop, context_.loop.now() + kStandbyRefreshTimeout, cancel);
  CO_TRY(const VolumeRecord record,
         co_await load_volume_record(context_.client, own_.volume, info_.name, soon.token()));
  info_.name = record.name;
  info_.bytes = record.bytes;
  if (may_be_late_) {
    if (auto loaded = co_await observe_offer(soon.token()); !loaded) co_return std::move(loaded).error();
  }
  co_return Result<void>{};
}

Task<Result<LoadedGuestRecord>> GuestSession::observe_offer(CancelToken cancel) {
  const uint64_t connection = connection_count_;
  CO_TRY(LoadedGuestRecord loaded, co_await load_guest_record(context_.client, own_.volume, {.cancel = cancel}));
  if (connection != connection_count_) co_return loaded;
  const std::optional<HandoverOffer>& stored = loaded.record.offer;
  if (!stored || !stored->is_open) may_be_late_ = false;
  co_return loaded;
}

Task<void> GuestSession::watch_offers() {
  Loop& loop = context_.loop;
  const CancelToken token = scope_.token();
  while (!token.cancelled()) {
    may_be_offered_.reset();
    if (!session_) {
      const bool is_deleted = (co_await refresh_info(token)).code() == Errc::not_found;
      Deadline next(loop, loop.now() + (is_deleted ? kDeletedVolumePoll : kSlowHandoverPoll), token);
      (void)co_await may_be_offered_.wait(next.token());
      continue;
    }
    if (!order().is_offered()) {
      (void)co_await may_be_offered_.wait(token);
      continue;
    }
    if (co_await lock_.take(1, token)) {
      const Turn turn(lock_);
      if (session_) {
        const Duration alone = loop.now() - disconnected_at_.value_or(loop.now());
        order().set_offer_open(alone > kOpenOfferDelay && alone < kOpenOfferTime);
        (void)co_await order().sync_offer(token);
      }
      (void)co_await release_if_superseded();
    }
    Deadline next(loop, loop.now() + (loop.now() < polls_fast_until_ ? kFastHandoverPoll : kSlowHandoverPoll), token);
    (void)co_await may_be_offered_.wait(next.token());
  }
}

Task<void> GuestSession::leave() {
  scope_.cancel();
  (void)co_await lock_.take();
  const Turn turn(lock_);
  co_await scope_.join();
  if (!session_) co_return;
  if (!own_.read_only) {
    // A script may stop the source's daemon as soon as QEMU reports that the migration is complete.
    Deadline soon(context_.loop, context_.loop.now() + kLastOfferTimeout, CancelToken());
    (void)co_await order().sync_offer(soon.token());
  }
  co_await session_->leave();
}

Task<void> GuestSession::close() {
  if (session_) co_await session_->close();
}

}  // namespace cairn::block
