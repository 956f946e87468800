#include "backup/jobs/live_backups.h"

#include <algorithm>
#include <utility>

#include "backup/jobs/damage.h"

namespace cairn::backup {

Task<Result<repo::ChainState>> load_chain_state(ManagerState& state, CopyRecord copy) {
  CO_TRY(const auto stored, co_await state.store.get(copy.chain_key()));
  auto known = repo::ChainState::decode(stored.value_or(""));
  if (!known || known->chain != copy.chain) co_return repo::ChainState();
  co_return *std::move(known);
}

Task<Result<BackupListing>> list_live_backups(ManagerState& state, Repository& repository, Id128 remote,
                                              std::string chain) {
  // Read first, so that a concurrent removal is not taken for a lost one.
  repo::ChainState known;
  if (const CopyRecord* writer = state.find_copy(remote, chain)) {
    CO_TRY(known, co_await load_chain_state(state, *writer));
  }
  CO_TRY(BackupListing listing, co_await repository.list(chain, 0));
  const auto is_removed = [&](const BackupInfo& info) { return known.removed.contains(info.sequence); };
  for (const BackupInfo& info : listing.backups) {
    if (is_removed(info) && std::ranges::count(known.pending_removals, info.sequence) == 0)
      listing.unreadable.push_back("backup " + info.id +
                                   " was removed, but its tombstone is missing (cairn backup prune repairs that)");
  }
  std::erase_if(listing.backups, is_removed);
  CopyRecord* const copy = state.find_copy(remote, chain);
  if (copy != nullptr && !copy->damaged && !listing.unreadable.empty())
    record_hidden_backups(state, *copy, Error(Errc::corrupt, listing.unreadable.front()));
  co_return std::move(listing);
}

}  // namespace cairn::backup
