#include "scenarios/guests/sim_hypervisor.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

namespace cairn::scenarios {

SimHypervisor::SimHypervisor(ClusterWorld& world, uint32_t number, Id128 volume, std::deque<SimGuest>& guests,
                             RegisterHistory& history)
    : world_(world),
      number_(number),
      guests_(guests),
      history_(history),
      loop_(world.sim),
      arena_(*mem::Arena::create(4 * mem::kMaxBlock)),
      pool_(loop_, registry_, arena_.memory(), mem::kMaxBlock),
      own_{.volume = volume, .identity = Id128::random(world.rng), .host = std::to_string(number)},
      scope_(loop_) {
  scope_.spawn(&SimHypervisor::supervise, this);
}

void SimHypervisor::stop() {
  freeze({});
  end_daemon(true, Time::never());
  world_.sim.run(loop_, &Scope::close, &scope_);
  world_.sim.run_for(seconds(1));  // The network still has events for this loop.
}

void SimHypervisor::set_unplugged(bool unplugged) {
  unplugged_ = unplugged;
  if (!daemons_.empty() && !daemons_.back()->requests().token().cancelled()) daemons_.back()->set_unplugged(unplugged);
}

void SimHypervisor::end_daemon(bool kills, Time restart_at) {
  restart_at_ = restart_at;
  if (daemons_.empty()) return;
  kills ? daemons_.back()->kill() : daemons_.back()->requests().cancel();
}

Task<void> SimHypervisor::supervise() {
  // A killed daemon takes time to close, which its successor doesn't wait for.
  Scope closing(loop_);
  while (co_await loop_.sleep(milliseconds(100), scope_.token())) {
    if (loop_.now() < restart_at_) continue;
    SimDaemon* daemon = daemons_.emplace_back(std::make_unique<SimDaemon>(world_, pool_, loop_, own_)).get();
    daemon->set_unplugged(unplugged_);
    daemon->requests().spawn(&SimHypervisor::serve, this, daemon);
    Event never(loop_);
    (void)co_await never.wait(daemon->requests().token());
    if (daemon->is_killed()) {
      closing.spawn(&SimDaemon::close, daemon);
    } else {
      co_await daemon->close();
    }
  }
  co_await closing.join();
}

Task<void> SimHypervisor::serve(SimDaemon* daemon) {
  const CancelToken token = daemon->requests().token();
  if (!co_await daemon->open(incoming_)) co_return daemon->requests().cancel();
  SimGuest* guest = nullptr;
  while (co_await loop_.sleep(milliseconds(static_cast<int64_t>(world_.rng.below(400))), token)) {
    if (guest != nullptr && guest->hangs_until == Time::never() && !daemon->guests().is_replaced(*guest->ticket))
      daemon->guests().on_disconnect(guest->state != SimGuest::State::booting);
    if (guest == nullptr || guest->hangs_until == Time::never() || daemon->guests().is_replaced(*guest->ticket))
      guest = accept(daemon->guests());
    if (guest == nullptr || loop_.now() < guest->hangs_until) continue;
    if (guest->state == SimGuest::State::stopping) stop_queues(daemon->guests(), *guest);
    if (guest->state != SimGuest::State::running) continue;
    if (co_await write_and_read(daemon, guest) || token.cancelled()) continue;
    ++guest->errors;
    if (guest->replaced && daemon->guests().is_replaced(*guest->ticket)) world_.coverage.hit("writers.guest_refused");
    if (daemon->guests().is_on_standby()) guest = nullptr;
  }
}

void SimHypervisor::stop_queues(block::GuestSession& session, SimGuest& guest) {
  guest.state = SimGuest::State::stopped;
  if (!session.can_offer(*guest.ticket)) return;
  guest.digest = static_cast<uint32_t>(world_.rng.next());
  session.offer(*guest.ticket, block::GuestTicket::migrated(guest.digest));
}

SimGuest* SimHypervisor::accept(block::GuestSession& order) {
  std::vector<SimGuest*> connecting;
  for (SimGuest& guest : guests_) {
    if (guest.hypervisor == number_ && guest.hangs_until <= loop_.now()) connecting.push_back(&guest);
  }
  if (connecting.empty()) return nullptr;
  order.on_connect();
  SimGuest* guest = connecting[world_.rng.below(connecting.size())];
  if (!guest->ticket || world_.input.sabotage == Sabotage::guests_keep_no_ticket) guest->ticket = order.issue();
  return guest;
}

Task<Result<uint64_t>> SimHypervisor::read_value(SimDaemon* daemon) {
  const uint64_t id = history_.begin_read(loop_.now());
  CO_TRY(const mem::BufChain data, co_await daemon->volume().read(0, mem::kPage, daemon->requests().token()));
  uint64_t value = 0;
  std::memcpy(&value, data.slices().front().data(), sizeof value);
  history_.finish(id, value, loop_.now());
  co_return value;
}

Task<Result<void>> SimHypervisor::write_and_read(SimDaemon* daemon, SimGuest* guest) {
  const CancelToken token = daemon->requests().token();
  const Time began = loop_.now();
  const bool was_replaced = guest->replaced;
  CO_TRY(mem::Buf page, co_await pool_.alloc(mem::kPage));
  std::ranges::fill(page.writable_bytes(), std::byte{1});
  const auto save = [guest, token](block::GuestTicket ticket) -> Result<void> {
    if (token.cancelled()) return Error(token.reason());
    guest->ticket = ticket;
    return {};
  };
  block::Guest front_end{*guest->ticket, save};
  CO_TRY(co_await daemon->guests().admit(&front_end, token));
  // A guest must find what its predecessor wrote. If the read is refused, the write must be refused too.
  if (guest->successes == 0) (void)co_await read_value(daemon);
  if (token.cancelled()) co_return Error(token.reason());
  const uint64_t value = history_.begin_write(loop_.now());
  std::memcpy(page.writable(), &value, sizeof value);
  CO_TRY(co_await daemon->volume().write(0, std::move(page), token));
  history_.finish(value, value, loop_.now());
  world_.check.that(!was_replaced, "a replaced guest on hypervisor {} writes again", number_);
  guest->first_success = std::min(guest->first_success, loop_.now());
  for (SimGuest& other : guests_) other.replaced |= &other != guest && other.first_success < began;
  CO_TRY(co_await loop_.sleep(milliseconds(200), token));
  CO_TRY(const uint64_t found, co_await read_value(daemon));
  world_.check.that(found == value, "a guest on hypervisor {} reads another's data", number_);
  ++guest->successes;
  co_return Result<void>{};
}

}  // namespace cairn::scenarios
