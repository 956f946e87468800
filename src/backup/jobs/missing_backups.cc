#include "backup/jobs/missing_backups.h"

#include <fmt/format.h>

#include <algorithm>

#include "backup/repository/layout.h"

namespace cairn::backup {

Task<Result<void>> find_missing_backups(ManagerState& state, remote::Remote remote, bool packs, CancelToken cancel) {
  // Collected first, because the listing may miss a later chain.
  std::map<std::string, std::string> expected;  // backups, by the key of the copy
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote.id && !copy.damaged && copy.has_backup_at(remote.settings.url))
      expected[key] = copy.backup;
  }
  if (expected.empty()) co_return Result<void>();

  const auto repository = co_await open_remote_repository(state.context, remote, {.cancel = cancel});
  Result<std::vector<std::string>> chains;
  if (repository) {
    chains = co_await (*repository)->list_chains();
  } else {
    chains = repository.error();
  }
  if (!chains && chains.code() != Errc::not_found && chains.code() != Errc::corrupt) co_return chains.error();

  Result<void> status;
  for (const auto& [key, backup] : expected) {
    CO_TRY(const repo::BackupId id, repo::BackupId::parse(backup));
    Result<void> complete;
    if (chains && std::ranges::binary_search(*chains, id.chain)) {
      // Packs alone keep a chain listed.
      CO_TRY(const BackupListing listing, co_await (*repository)->list(id.chain, 1));
      if (!listing.backups.empty() && listing.backups.back().sequence >= id.sequence) {
        if (packs) complete = co_await (*repository)->check_packs_of(backup);
        if (complete) continue;
        if (complete.code() != Errc::corrupt && complete.code() != Errc::not_found) {
          status = complete;
          continue;
        }
      }
    }
    const auto found = state.copies.find(key);
    if (found == state.copies.end() || found->second.backup != backup) continue;
    CopyRecord& copy = found->second;
    copy.damaged = true;
    copy.last_error =
        chains ? fmt::format("the remote no longer has backup {}", backup) : job_error_text(chains.error());
    if (complete.code() == Errc::corrupt) {
      copy.distrust_pending = true;
      copy.last_error = job_error_text(complete.error());
    }
    state.protection_changed = true;
    CO_TRY(co_await state.store.write({FencedStore::put(copy)}));
  }
  co_return status;
}

}  // namespace cairn::backup
