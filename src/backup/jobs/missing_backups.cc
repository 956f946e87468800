#include "backup/jobs/missing_backups.h"

#include <fmt/format.h>

#include <algorithm>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/damage.h"
#include "backup/jobs/live_backups.h"
#include "backup/repository/layout.h"
#include "backup/repository/records.h"
#include "control/cluster_map.h"

namespace cairn::backup {
namespace {

Result<void> check_no_newer_is_hidden(ManagerState& state, const BackupListing& last, Unreadable unreadable) {
  if (unreadable == Unreadable::skip || last.unreadable.empty()) return {};
  if (!last.backups.empty() && last.backups.back().cluster != state.context.client.map().cluster) return {};
  return Error(
      Errc::condition_failed,
      last.unreadable.front() +
          "; it may be newer than the recovered cluster: repair it, or run cairn backup create with --accept-rollback");
}

// A recovery can forget whole chains. The remote is listed once in a term, because later chains are on record.
Task<Result<std::string>> find_listed_chain(ManagerState& state, Repository& repository, Source source, std::string url,
                                            Unreadable unreadable) {
  if (!state.listed_chains.contains(url)) {
    CO_TRY(const auto chains, co_await repository.list_chains());
    std::map<std::pair<SourceKind, Id128>, std::string> newest;
    std::map<std::pair<SourceKind, Id128>, int64_t> times;
    bool complete = true;
    for (const std::string& chain : chains) {
      const auto listing = co_await repository.list(chain, 1);
      if (listing.code() == Errc::unsupported) continue;  // of a cluster with a later release
      if (!listing) co_return listing.error();
      CO_TRY(check_no_newer_is_hidden(state, *listing, unreadable));
      complete = complete && check_no_newer_is_hidden(state, *listing, Unreadable::fail).has_value();
      for (const BackupInfo& info : listing->backups) {
        const std::pair key(info.source.kind, info.source.id);
        if (info.cluster != state.context.client.map().cluster || info.completed_unix_ns < times[key]) continue;
        times[key] = info.completed_unix_ns;
        newest[key] = chain;
      }
    }
    // Another source's rollback may not have been accepted, so its job must meet the unreadable manifest too.
    if (!complete) co_return newest[{source.kind, source.id}];
    state.listed_chains.try_emplace(url, std::move(newest));
  }
  co_return state.listed_chains[url][{source.kind, source.id}];
}

bool is_checked_and_intact(const ManagerState& state, const CopyRecord& copy) {
  const auto checks_it = [&](const auto& entry) {
    const auto& remote = entry.second.checked;
    return remote.id == copy.remote_id && copy.has_backup_at(remote.settings.url);
  };
  return !copy.damaged && !is_newest_backup_suspect(copy) && std::ranges::any_of(state.remote_checks, checks_it);
}

// The status describes the backup on record, so it is an error if a restore prefers another: that of an abandoned
// chain, of a job that failed after its commit, of a clock that was ahead, or of the same snapshot before a loss.
Task<Result<void>> check_preferred_backup(ManagerState& state, Repository& repository, const remote::Remote& remote,
                                          const std::vector<BackupInfo>& backups) {
  if (backups.empty()) co_return Result<void>();
  const BackupInfo& newest = *std::ranges::max_element(backups, {}, &restore_rank);
  const std::string key = CopyRecord{.remote_id = remote.id, .source = newest.source}.key();
  if (!state.copies.contains(key)) co_return Result<void>();
  const CopyRecord copy = state.copies.at(key);
  if (!copy.has_backup_at(remote.settings.url) || copy.backup == newest.id ||
      copy.snapshot_unix_ns > newest.snapshot.created_unix_ns)
    co_return Result<void>();
  const auto recorded = co_await repository.open_backup(copy.backup);
  if (recorded && restore_rank(recorded->info) > restore_rank(newest)) co_return Result<void>();
  Result<void> complete = co_await repository.check_packs_of(newest.id);
  if (complete.code() == Errc::not_found) co_return Result<void>();  // removed meanwhile
  if (complete) {
    // It may be on record by now, or for another remote of this bucket.
    const CopyRecord* const writer = find_affected_copy(state, remote, newest.id);
    if (writer != nullptr && writer->backup == newest.id && is_checked_and_intact(state, *writer)) co_return complete;
    complete = Error(Errc::condition_failed, "the status is that of " + copy.backup + "; back up a later snapshot");
  }
  if (is_damaged_object(complete.code())) {
    record_damage(state, remote, newest.id, complete.error());
    record_preferred_damage(state, remote, newest, complete.error());
  }
  co_return std::move(complete).error().with_context("a restore would choose backup " + newest.id);
}

// A restore can choose a removed backup until its tombstone is written.
Task<Result<void>> check_unfinished_removals(ManagerState& state, Repository& repository, CopyRecord copy) {
  CO_TRY(const repo::ChainState known, co_await load_chain_state(state, copy));
  for (const uint64_t sequence : known.pending_removals) {
    const std::string id = repo::BackupId{known.chain, sequence}.to_string();
    const auto opened = co_await repository.open_backup(id);
    if (opened && opened->info.snapshot.created_unix_ns < copy.snapshot_unix_ns) continue;
    const Result<void> complete = co_await repository.check_packs_of(id);
    if (!complete && complete.code() != Errc::not_found) co_return complete;
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<std::vector<BackupInfo>>> list_abandoned_backups(ManagerState& state, Repository& repository, Id128 remote,
                                                             Unreadable unreadable) {
  CO_TRY(const auto listed, co_await repository.list_chains());
  std::set<std::string> chains(listed.begin(), listed.end());
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote) chains.erase(copy.chain);
  }
  std::vector<BackupInfo> backups;
  for (const std::string& chain : chains) {
    const auto last = co_await repository.list(chain, 1);
    if (unreadable == Unreadable::skip && prevents_restore(last.code())) continue;  // It may be another cluster's.
    if (!last) co_return last.error();
    if (unreadable == Unreadable::fail && last->backups.empty() && !last->unreadable.empty())
      co_return Error(Errc::corrupt, last->unreadable.front());
    if (last->backups.empty() || last->backups.back().cluster != state.context.client.map().cluster) continue;
    CO_TRY(const BackupListing all, co_await repository.list(chain, 0));
    if (unreadable == Unreadable::fail && !all.unreadable.empty())
      co_return Error(Errc::corrupt, all.unreadable.front());
    backups.insert(backups.end(), all.backups.begin(), all.backups.end());
  }
  co_return backups;
}

Task<Result<void>> rehearse_restore(ManagerState& state, remote::Remote remote, CancelToken cancel) {
  const Repository::Options options{.cancel = cancel, .on_damage = damage_recorder(state, remote)};
  CO_TRY(const auto repository, co_await open_remote_repository(state.context, remote, options));
  CO_TRY(const auto chains, co_await repository->list_chains());
  for (const std::string& chain : chains) {
    CO_TRY(const BackupListing last, co_await repository->list(chain, 1));
    const bool foreign = !last.backups.empty() && last.backups.back().cluster != state.context.client.map().cluster;
    if (foreign && last.unreadable.empty()) continue;
    CO_TRY(const BackupListing all, co_await list_live_backups(state, *repository, remote, chain));
    if (!foreign) CO_TRY(co_await check_preferred_backup(state, *repository, remote, all.backups));
    if (foreign || all.unreadable.empty()) continue;
    std::string text = all.unreadable.front();
    if (all.has_missing) continue;  // It fails no restore of another backup, and the source is damaged.
    // The other errors name their cure.
    if (all.has_corrupt) {
      text +=
          state.find_copy(remote.id, chain) != nullptr
              ? fmt::format("; repair it, or run cairn backup remove ID --remote {}", remote.settings.name)
              : fmt::format("; repair it, or delete its whole chain: cairn backup prune --remote {} --foreign-chain {}",
                            remote.settings.name, chain);
    }
    co_return Error(Errc::corrupt, text);
  }
  co_return Result<void>();
}

std::string newer_backup_text(const std::string& backup) {
  return fmt::format(
      "backup {} is newer than the recovered cluster; restore what you need, then run cairn backup create with "
      "--accept-rollback",
      backup);
}

Task<Result<std::optional<BackupInfo>>> adopt_newer_backup(ManagerState& state, Repository& repository, CopyRecord copy,
                                                           std::string url, Unreadable unreadable) {
  const std::optional<BackupInfo> none;
  if (state.store.last_loss() == 0) co_return none;
  CO_TRY(const auto stored, co_await state.store.get(copy.chain_key()));
  const auto known = repo::ChainState::decode(stored.value_or(""));
  if (known && known->last_loss == state.store.last_loss()) co_return none;
  CO_TRY(std::string chain, co_await find_listed_chain(state, repository, copy.source, url, unreadable));
  if (chain.empty() && known) chain = known->chain;
  if (chain.empty()) co_return none;
  const uint64_t known_sequence = known && known->chain == chain ? known->sequence : 0;
  CO_TRY(const BackupListing last, co_await repository.list(chain, 1));
  CO_TRY(check_no_newer_is_hidden(state, last, unreadable));
  if (last.backups.empty() || last.backups.back().sequence <= known_sequence) co_return none;

  CO_TRY(const BackupListing all, co_await repository.list(chain, 0));
  BackupInfo newest = last.backups.back();
  for (const BackupInfo& info : all.backups) {
    if (info.snapshot.created_unix_ns > newest.snapshot.created_unix_ns) newest = info;
  }
  Result<void> complete;
  if (copy.backup != newest.id || !copy.has_backup_at(url)) complete = co_await repository.check_packs_of(newest.id);
  if (!complete && !prevents_restore(complete.code())) co_return complete.error();
  // Meanwhile the remote may have been released, or a job may have begun a new chain.
  const auto found = state.copies.find(copy.key());
  if (found == state.copies.end() || found->second.chain != copy.chain) co_return none;
  CopyRecord& record = found->second;
  set_newest_backup(record, newest, url);
  // The next upload begins a new chain, so it reuses nothing.
  if (!complete) record_failed_pack_check(state, record, complete.error());
  if (!record.damaged) record.last_error = newer_backup_text(newest.id);
  state.newer_backups.insert(newest.id);
  state.protection_changed = true;
  CO_TRY(co_await state.store.write({FencedStore::put(record)}));
  co_return std::optional(std::move(newest));
}

Task<Result<void>> find_moved_backups(ManagerState& state, remote::Remote remote, CancelToken cancel) {
  std::map<std::string, std::string> elsewhere;  // backups, by the key of the copy
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote.id && !copy.backup.empty() && !copy.has_backup_at(remote.settings.url))
      elsewhere[key] = copy.backup;
  }
  if (elsewhere.empty()) co_return Result<void>();
  CO_TRY(const auto repository, co_await open_remote_repository(state.context, remote, {.cancel = cancel}));
  CO_TRY(const auto chains, co_await repository->list_chains());
  for (const auto& [key, backup] : elsewhere) {
    CO_TRY(const repo::BackupId id, repo::BackupId::parse(backup));
    if (!std::ranges::binary_search(chains, id.chain)) continue;
    const Result<void> complete = co_await repository->check_packs_of(backup);
    if ((!complete && !prevents_restore(complete.code())) || cancel.cancelled()) co_return complete;
    const auto found = state.copies.find(key);
    if (!complete || found == state.copies.end() || found->second.backup != backup) continue;
    if (found->second.has_backup_at(remote.settings.url)) continue;  // verified meanwhile
    set_newest_backup(found->second, newest_backup_on_record(found->second), remote.settings.url);
    state.protection_changed = true;
    CO_TRY(co_await state.store.write({FencedStore::put(found->second)}));
  }
  co_return Result<void>();
}

Task<Result<void>> find_missing_backups(ManagerState& state, remote::Remote remote, bool packs, CancelToken cancel) {
  // Collected first, because the listing may miss a later chain.
  std::map<std::string, std::string> expected;  // backups, by the key of the copy
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote.id && !(copy.damaged && is_newest_backup_suspect(copy)) &&
        copy.has_backup_at(remote.settings.url))
      expected[key] = copy.backup;
  }
  if (expected.empty()) co_return Result<void>();

  bool overwritten = false;  // the key has opened these backups before
  const Repository::Options options{.cancel = cancel,
                                    .on_damage = damage_recorder(state, remote),
                                    .on_wrong_key = [&overwritten] { overwritten = true; }};
  const auto repository = co_await open_remote_repository(state.context, remote, options);
  Result<std::vector<std::string>> chains;
  if (repository) {
    chains = co_await (*repository)->list_chains();
  } else {
    chains = repository.error();
  }
  Result<void> status;
  if (!chains) status = chains.error();
  if (overwritten) chains = Error(Errc::corrupt, chains.error().message());
  if (!chains && !is_lost_object(chains.code())) co_return status;
  const bool only_hidden = chains.code() == Errc::corrupt && !overwritten;

  for (auto& [key, backup] : expected) {
    if (chains && state.copies.contains(key)) {
      CO_TRY(const auto newer,
             co_await adopt_newer_backup(state, **repository, state.copies.at(key), remote.settings.url));
      if (newer) backup = newer->id;
    }
    CO_TRY(const repo::BackupId id, repo::BackupId::parse(backup));
    Result<void> complete;
    if (chains && std::ranges::binary_search(*chains, id.chain)) {
      // Packs alone keep a chain listed.
      const auto listing = co_await (*repository)->list(id.chain, 1);
      if (!listing && !prevents_restore(listing.code())) co_return listing.error();
      if (!listing) {
        complete = listing.error();  // for example, the manifest is archived, or its KMS key is disabled
      } else if (!listing->backups.empty() && listing->backups.back().sequence >= id.sequence) {
        if (packs) complete = co_await (*repository)->check_packs_of(backup);
        if (packs && complete && state.copies.contains(key))
          complete = co_await check_unfinished_removals(state, **repository, state.copies.at(key));
        if (!packs && listing->backups.back().sequence > id.sequence) {
          const auto opened = co_await (*repository)->open_backup(backup);
          if (!opened) complete = opened.error();
          // The later one may be a removed backup, which a restore would prefer.
          const auto live = co_await list_live_backups(state, **repository, remote, id.chain);
          if (!live) status = live.error();
        }
        if (complete) continue;
      }
    }
    if (!complete && !is_lost_object(complete.code())) {
      status = complete;
      continue;
    }
    const auto found = state.copies.find(key);
    if (found == state.copies.end() || found->second.backup != backup) continue;
    if (complete || complete.code() == Errc::not_found)
      complete = Error(Errc::not_found, fmt::format("the remote no longer has backup {}", backup));
    if (only_hidden) {
      record_hidden_backups(state, found->second, chains.error());
    } else {
      record_damage(state, remote, backup, chains ? complete.error() : chains.error());
    }
    CO_TRY(co_await save_damage(state));
  }
  co_return status;
}

}  // namespace cairn::backup
