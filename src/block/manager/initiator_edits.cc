// VolumeManager: the changes that initiators cause: reservations, and joining a family for a range clone.
//
// Invariants:
// - A command that fences an initiator pauses the volume, so none of its writes is in flight afterwards.
// - A receipt is checked under the change lock and stored in the batch of its change, which therefore applies once.
#include <utility>

#include "base/log.h"
#include "block/edit_steps.h"
#include "block/gateways/spc2_holders.h"
#include "block/manager/waiting.h"
#include "block/volume_manager.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

Result<void> edit_reservations(CatalogEdit& edit, Id128 volume, const ReservationCommand& command) {
  if (edit.next().find(volume) == nullptr) return Error(Errc::not_found, "the volume has been deleted");
  const auto at = edit.next().reservations.find(volume);
  const ReservationState before = at == edit.next().reservations.end() ? ReservationState{} : at->second.state;
  TRY(ReservationChange done, apply(before, command));
  if (done.fences) edit.pauses.insert(volume);
  if (done.state != before) edit.put(ReservationRecord{.volume = volume, .state = std::move(done.state)});
  edit.news = {.volume = volume, .notices = std::move(done.notices)};
  return {};
}

}  // namespace

Task<Result<void>> VolumeManager::reserve(Id128 volume, ReservationCommand command, CallContext context) {
  return changes_.change(
      [volume, command = std::move(command)](CatalogEdit& edit) { return edit_reservations(edit, volume, command); },
      context);
}

Task<Result<void>> VolumeManager::reserve_once(Id128 volume, ReservationCommand command, kv::Mutation receipt,
                                               CallContext context) {
  CO_TRY(co_await changes_.wait_to_change(context));
  const Turn turn(change_lock_);
  CO_TRY(const auto stored, co_await client_.kv_get(client_.system_group(), receipt.key, context));
  if (stored == receipt.value) co_return term_.known();
  co_return co_await changes_.change_locked(
      [&](CatalogEdit& edit) {
        edit.receipt = receipt;
        return edit_reservations(edit, volume, command);
      },
      context);
}

Task<Result<void>> VolumeManager::join_family(Id128 volume, Id128 relative, CallContext context) {
  return changes_.change(
      [=](CatalogEdit& edit) -> Result<void> {
        const VolumeRecord* found = edit.next().find(volume);
        const VolumeRecord* other = edit.next().find(relative);
        if (found == nullptr || other == nullptr) return Error(Errc::not_found, "the volume has been deleted");
        if (found->layer.family == other->layer.family) return {};
        if (found->layer.pool() != other->layer.pool()) {
          return Error(Errc::condition_failed, "the volumes are in different pools");
        }
        const bool is_narrow = other->layer.window().has_value();
        if (found->has_explicit_width && found->layer.window().has_value() != is_narrow) {
          return Error(Errc::condition_failed, "only one of the volumes has the width 'all'");
        }
        edit.if_empty = edit.next().layers.at(found->layer);
        if (edit.if_empty->parent != 0 || !edit.next().snapshots_of(volume).empty()) {
          return Error(Errc::condition_failed, "the volume has snapshots, or is a clone");
        }
        VolumeRecord joined = *found;
        if (!is_narrow) joined.width = 0;
        TRY(joined.layer, add_layer(edit, other->layer.family, 0));
        // It may be empty only because a recovery has lost its writes, and then it must still be reported.
        edit.put(LayerRecord{.id = joined.layer, .since = edit.if_empty->since});
        edit.pauses.insert(volume);
        edit.put(std::move(joined));
        return {};
      },
      context);
}

// RESERVE of SPC-2 goes with its initiator, and nobody else can tell that it has gone. It tries once.
Task<Result<void>> VolumeManager::release_hosts_of(uint16_t gateway) {
  (void)co_await change_lock_.take();
  const Turn turn(change_lock_);
  if (!has_spc2_holders(changes_.catalog(), gateway)) co_return Result<void>{};
  const auto released = co_await changes_.change_locked(
      [&](CatalogEdit& edit) -> Result<void> {
        const auto reservations = edit.next().reservations;
        for (const auto& item : reservations) {
          if (is_reserved_through(item.second.state, gateway))
            edit.put(ReservationRecord{.volume = item.first, .state = {}});
        }
        return {};
      },
      {.deadline = loop_.now() + kCatalogStoreTimeout});
  if (!released)
    LOG(warn, "can't release the reservations held by gateway {}: {}", gateway, released.error().to_string());
  if (has_spc2_holders(changes_.catalog(), gateway)) co_return Error(Errc::unavailable, "reservations are still held");
  co_return Result<void>{};
}

}  // namespace cairn::block
