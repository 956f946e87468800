#include "backup/jobs/live_backups.h"

#include <algorithm>
#include <utility>

#include "backup/jobs/damage.h"

namespace cairn::backup {
namespace {

// `before` is the chain's state from before the listing.
Task<Result<void>> add_missing_manifests(ManagerState& state, const remote::Remote& remote,
                                         const repo::ChainState& before, BackupListing& listing) {
  const CopyRecord* const copy = state.find_copy(remote.id, before.chain);
  // A recovered record may have forgotten removals, and a new URL need not have the chain.
  if (copy == nullptr || before.last_loss != state.store.last_loss()) co_return Result<void>();
  if (!copy->has_backup_at(remote.settings.url) && listing.backups.empty()) co_return Result<void>();

  std::vector<uint64_t> missing = before.removed.others(before.sequence - (before.head_pending ? 1 : 0));
  std::erase_if(missing, [&](uint64_t sequence) {
    return std::ranges::binary_search(listing.backups, sequence, {}, &BackupInfo::sequence) ||
           std::ranges::binary_search(listing.tombstones, sequence);
  });
  if (missing.empty()) co_return Result<void>();
  // On a full remote, a concurrent removal leaves no tombstone.
  CO_TRY(const repo::ChainState after, co_await load_chain_state(state, *copy));
  for (const uint64_t sequence : missing) {
    if (after.chain == before.chain && !after.is_live(sequence)) continue;
    const repo::BackupId id{before.chain, sequence};
    listing.unreadable.push_back("the manifest of backup " + id.to_string() + " is missing");
    listing.has_missing = true;
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<repo::ChainState>> load_chain_state(ManagerState& state, CopyRecord copy) {
  CO_TRY(const auto stored, co_await state.store.get(copy.chain_key()));
  auto known = repo::ChainState::decode(stored.value_or(""));
  if (!known || known->chain != copy.chain) co_return repo::ChainState();
  co_return *std::move(known);
}

Task<Result<bool>> is_removal_on_record(ManagerState& state, BackupInfo info) {
  const auto writer =
      std::ranges::find_if(state.copies, [&](const auto& entry) { return entry.second.chain == info.chain; });
  if (writer == state.copies.end()) co_return false;
  CO_TRY(const repo::ChainState known, co_await load_chain_state(state, writer->second));
  co_return known.removed.contains(info.sequence);
}

Task<Result<BackupListing>> list_live_backups(ManagerState& state, Repository& repository, const remote::Remote& remote,
                                              std::string chain) {
  // Read first, so that a concurrent removal is not taken for a lost one.
  repo::ChainState known;
  if (const CopyRecord* writer = state.find_copy(remote.id, chain)) {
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
  const bool all_readable = listing.unreadable.empty();
  if (all_readable) CO_TRY(co_await add_missing_manifests(state, remote, known, listing));
  CopyRecord* const copy = state.find_copy(remote.id, chain);
  if (copy == nullptr || copy->damaged || listing.unreadable.empty()) co_return std::move(listing);
  // At a new URL, missing manifests may still arrive.
  if (!all_readable || copy->has_backup_at(remote.settings.url))
    record_hidden_backups(state, *copy, Error(Errc::corrupt, listing.unreadable.front()));
  co_return std::move(listing);
}

}  // namespace cairn::backup
