// VolumeManager: changes a volume's size, and discards the data between the old size and the new one.
//
// Invariants:
// - A range is discarded before the volume grows into it, so data from an earlier, larger size never reappears.
// - Discards run under the resize lock, so no other resize puts their range into use. Other changes go on meanwhile.
#include <fmt/core.h>

#include <utility>

#include "base/assert.h"
#include "block/direct/guest_record.h"
#include "block/edit_steps.h"
#include "block/manager/waiting.h"
#include "block/volume_manager.h"
#include "reactor/turn.h"

namespace cairn::block {

Task<Result<void>> VolumeManager::change_size(std::string name, uint64_t bytes, bool may_shrink, CallContext context) {
  CO_TRY(co_await wait_for_turn(loop_, &resize_lock_, context));
  const Turn turn(resize_lock_);
  // An empty change confirms the term and settles the catalog: what is beyond the size in an old one may be in use.
  CO_TRY(co_await changes_.change([](CatalogEdit&) -> Result<void> { return {}; }, context));
  CO_TRY(const VolumeRecord before, find_volume(changes_.catalog(), name));
  const std::vector<LayerRecord> layers = changes_.catalog().chain(before.layer);
  CO_TRY(check_size(bytes, before.block_bytes));
  if (bytes < before.bytes && !may_shrink) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("shrinking volume '{}' discards all data beyond {} bytes and must be requested explicitly",
                    before.name, bytes));
  }
  // What an earlier, larger size has left there must not come back.
  if (bytes > before.bytes) CO_TRY(co_await clear(before, layers, {before.bytes, bytes - before.bytes}, context));
  CO_TRY(co_await changes_.change(
      [=, this](CatalogEdit& edit) -> Result<void> {
        TRY(VolumeRecord volume, find_volume(edit.next(), name));
        if (volume != before) return Error(Errc::busy, "the volume was changed concurrently: try again");
        // A saved guest would not know that its data is gone.
        if (bytes < volume.bytes)
          edit.receipt = void_offer(volume.id, volume.layer.number, static_cast<uint32_t>(loop_.rng().next()));
        volume.bytes = bytes;
        edit.put(std::move(volume));
        return {};
      },
      context));
  // The size counts: that the space isn't free yet is no reason to call it failed.
  if (bytes < before.bytes) (void)co_await clear(before, layers, {bytes, before.bytes - bytes}, context);
  co_return Result<void>{};
}

Task<Result<void>> VolumeManager::clear(VolumeRecord volume, std::vector<LayerRecord> layers, Range range,
                                        CallContext context) {
  ASSERT(resize_lock_.available() == 0);
  VolumeInfo info{.id = volume.id, .bytes = range.end(), .block_bytes = volume.block_bytes};
  StoredVolume whole({loop_, client_, pool_, *this}, std::move(info), std::move(layers));
  co_return co_await whole.discard(range, context);
}

}  // namespace cairn::block
