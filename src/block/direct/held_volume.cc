#include "block/held_volume.h"
#include "reactor/backoff.h"

namespace cairn::block {
namespace {

constexpr Duration kHeldRetryPause = milliseconds(50);
// No registrant has this name: virtio-blk has no commands for reservations.
constexpr std::string_view kUnregisteredHost = "direct";

}  // namespace

Result<void> HeldVolume::check(Access access) const {
  if (!health_) return health_;
  if (access == Access::change && read_only_) return Error(Errc::permission_denied, "the volume is served read-only");
  const ReservationState& state = volume_->reservations();
  if (access == Access::read ? state.may_read(kUnregisteredHost) : state.may_write(kUnregisteredHost)) return {};
  return Error(Errc::permission_denied, "an NVMe or iSCSI host has reserved the volume");
}

template <typename T, typename Attempt>
Task<Result<T>> HeldVolume::hold(Access access, Attempt attempt, CancelToken cancel) {
  for (Backoff backoff(loop_, {kHeldRetryPause}, Time::never(), cancel);;) {
    CO_TRY(check(access));
    Result<T> done = co_await attempt(client::CallContext{.cancel = cancel});
    if (!is_outage(done.code())) co_return done;
    if (access == Access::change && client::outcome_unknown(done.code())) CO_TRY(co_await fence_(done.code(), cancel));
    CO_TRY(co_await backoff.wait());
  }
}

Task<Result<mem::BufChain>> HeldVolume::read(uint64_t offset, uint32_t length, CancelToken cancel) {
  return hold<mem::BufChain>(
      Access::read, [=, this](client::CallContext call) { return volume_->read(offset, length, call); }, cancel);
}

Task<Result<void>> HeldVolume::write(uint64_t offset, mem::BufChain data, CancelToken cancel) {
  return hold<void>(
      Access::change,
      [this, offset, data = std::move(data)](client::CallContext call) { return volume_->write(offset, data, call); },
      cancel);
}

Task<Result<void>> HeldVolume::zero(Range range, CancelToken cancel) {
  return hold<void>(Access::change, [=, this](client::CallContext call) { return volume_->zero(range, call); }, cancel);
}

Task<Result<void>> HeldVolume::discard(Range range, CancelToken cancel) {
  return hold<void>(
      Access::change, [=, this](client::CallContext call) { return volume_->discard(range, call); }, cancel);
}

}  // namespace cairn::block
