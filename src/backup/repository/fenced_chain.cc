#include "backup/repository/fenced_chain.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "backup/repository/backup_writer.h"
#include "backup/repository/errors.h"
#include "backup/repository/history.h"
#include "backup/repository/pack_table.h"
#include "backup/repository/pruner.h"
#include "base/bounded_clock.h"
#include "base/log.h"
#include "reactor/parallel.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kRemovalsPerStore = 512;

class FencedChain final : public Chain {
 public:
  FencedChain(Bucket& bucket, StateCell& cell, ChainState state)
      : bucket_(bucket), cell_(cell, std::move(state)), state_(cell_.state()) {}

  Task<Result<void>> open(ChainOwner owner);

  const std::string& id() const override { return state_.chain; }
  const std::optional<BackupInfo>& head() const override { return head_; }
  Task<Result<Upload>> begin(Snapshot snapshot, bool full) override;
  Task<Result<BackupInfo>> commit(BackupInfo info) override;
  Task<Result<void>> distrust() override;
  Task<Result<void>> remove(std::vector<std::string> ids, std::function<bool()> is_wanted) override;
  Task<Result<PruneResult>> prune() override { return prune_older_than(bucket_.environment().tuning.prune_grace); }
  Task<Result<PruneResult>> make_room() override;
  Task<void> close() override;

 private:
  Task<Result<bool>> matches(const History& history);
  Task<Result<bool>> can_complete_removals(const History& history);
  bool lacks_tombstone(uint64_t sequence, const ListedBackup& listed) const;
  void repeat_lost_removals(const History& history);
  Task<Result<History>> list_own_history();
  Task<Result<bool>> has_packs(const Trees& trees, int64_t retain_until_unix_s);
  Task<Result<bool>> can_reuse(const Trees& trees, bool is_head);
  Task<Result<void>> publish_head();
  Task<Result<void>> publish_removal(BackupId backup);
  Task<Result<void>> complete_pending();
  Task<Result<Checkpoint>> choose_start(std::string identity, bool full);
  Task<Result<int64_t>> last_commit_unix_s();
  Task<Result<void>> check_and_lock(Trees& trees);
  Task<Result<bool>> needs_tombstone(BackupId backup);
  Task<Result<PruneResult>> prune_older_than(Duration grace);
  Result<void> check_idle() const;
  // Of a backup that completes now, by the server's clock. 0: no lock.
  int64_t lock_end_unix_s() const {
    return bucket_.lock_period_s() == 0 ? 0 : bucket_.server_unix_s() + bucket_.lock_period_s();
  }
  const WallClock& wall() const { return bucket_.environment().wall; }

  Bucket& bucket_;
  ChainCell cell_;
  ChainState& state_;
  std::optional<BackupInfo> head_;
  std::unique_ptr<BackupWriter> writer_;
};

Task<Result<void>> FencedChain::open(ChainOwner owner) {
  const std::string key_check = bucket_.key().check();
  bool continues =
      state_.key_check == key_check && state_.cluster == owner.cluster && state_.last_loss == owner.last_loss;
  if (continues) {
    CO_TRY(const History history, co_await list_history(bucket_, id()));
    CO_TRY(continues, co_await matches(history));
    if (continues) {
      CO_TRY(continues, co_await can_complete_removals(history));
    }
    if (continues) repeat_lost_removals(history);
  }
  if (continues && state_.head_pending) {
    // The remote may be another bucket by now, which lacks the packs or their locks.
    int64_t until_unix_s = state_.head->locked_until_unix_ns / seconds(1).ns;
    if (until_unix_s != 0) CO_TRY(co_await bucket_.refresh());
    until_unix_s = until_unix_s > bucket_.server_unix_s() ? std::min(until_unix_s, lock_end_unix_s()) : 0;
    CO_TRY(continues, co_await has_packs(state_.head->trees, until_unix_s));
  }
  if (continues) co_return co_await complete_pending();

  const std::string previous = id();
  state_ = {.key_check = key_check,
            .cluster = owner.cluster,
            .last_loss = owner.last_loss,
            .chain = new_chain_id(bucket_.environment().secrets)};
  CO_TRY(co_await cell_.store());
  if (!previous.empty()) {
    LOG(warn,
        "backup chain {} may differ from this cluster's records, and is left as it is; chain {} begins with a full "
        "backup",
        previous, id());
  }
  co_return Result<void>();
}

// Whether the remote's history ends as the cell says. A corrupt head becomes pending, since the cell can repair it.
Task<Result<bool>> FencedChain::matches(const History& history) {
  if (history.upper_bound(state_.sequence) != history.end()) co_return false;
  if (!state_.head) co_return !history.empty() || state_.removed.others(state_.sequence).empty();
  const auto listed = history.find(state_.sequence);
  if (listed == history.end()) co_return state_.head_pending;
  if (listed->second.tombstone.original() != nullptr) co_return false;
  auto manifest = co_await read_manifest(bucket_, state_.head_id());
  if (manifest) {
    if (manifest->encode() != state_.head->encode()) co_return false;
    state_.head_pending = false;
    co_return true;
  }
  if (manifest.code() == Errc::not_found || manifest.code() == Errc::unsupported) co_return false;
  if (manifest.code() != Errc::corrupt) co_return std::move(manifest).error();
  state_.head_pending = true;
  co_return true;
}

// In an older or incomplete copy of the bucket, removed backups may be the only ones that can be restored.
Task<Result<bool>> FencedChain::can_complete_removals(const History& history) {
  if (std::ranges::none_of(history, [&](const auto& entry) { return lacks_tombstone(entry.first, entry.second); }))
    co_return true;
  if (state_.head) co_return co_await has_packs(state_.head->trees, 0);
  const std::vector<uint64_t> live = state_.removed.others(state_.sequence);
  if (live.empty()) co_return history.contains(state_.sequence) || !state_.pending_removals.empty();
  const auto newest = co_await read_backup(bucket_, {id(), live.back()});
  if (newest) co_return co_await has_packs(newest->trees, 0);
  if (!is_lost_object(newest.code())) co_return newest.error();
  co_return false;
}

bool FencedChain::lacks_tombstone(uint64_t sequence, const ListedBackup& listed) const {
  return state_.removed.contains(sequence) && listed.manifest.original() != nullptr &&
         listed.tombstone.original() == nullptr;
}

// Other clusters know of a removal only by its tombstone.
void FencedChain::repeat_lost_removals(const History& history) {
  std::vector<uint64_t>& pending = state_.pending_removals;
  for (const auto& [sequence, listed] : history) {
    if (pending.size() >= kRemovalsPerStore) return;
    if (!lacks_tombstone(sequence, listed) || std::ranges::count(pending, sequence) > 0) continue;
    pending.push_back(sequence);
    state_.removed_unix_ns = latest_unix_ns(wall());  // a restore of it may be running
  }
}

Task<Result<History>> FencedChain::list_own_history() {
  CO_TRY(History history, co_await list_history(bucket_, id()));
  CO_TRY(const bool is_own, co_await matches(history));
  if (!is_own) {
    co_return Error(
        Errc::unavailable,
        fmt::format("someone else has changed backup chain {} on the remote; the next backup begins a new chain",
                    id()));
  }
  const bool changes = state_.head_pending || !state_.pending_removals.empty();
  CO_TRY(co_await complete_pending());
  if (changes) co_return co_await list_history(bucket_, id());
  co_return std::move(history);
}

Task<Result<bool>> FencedChain::has_packs(const Trees& trees, int64_t retain_until_unix_s) {
  PackReader reader(bucket_, id(), state_.sequence);
  Result<void> checked = co_await check_packs(reader, trees.table, retain_until_unix_s);
  if (checked) co_return true;
  if (checked.code() != Errc::corrupt) co_return std::move(checked).error();
  LOG(warn, "{}; the next backup does not reuse that data, and `cairn backup verify` shows what is affected",
      checked.error().message());
  co_return false;
}

// A lock keeps its mode, so packs in governance mode would leave a backup in compliance mode deletable.
Task<Result<bool>> FencedChain::can_reuse(const Trees& trees, bool is_head) {
  const Result<bool> complete = co_await has_packs(trees, 0);
  if (is_head && complete && !*complete)
    bucket_.report_damage(state_.head_id().to_string(),
                          Error(Errc::corrupt, "the remote has lost packs of its backups"));
  PackReader reader(bucket_, id(), state_.sequence);
  if (complete.code() == Errc::permission_denied) {
    CO_TRY(const bool archived, co_await has_archived_packs(reader));
    if (archived) {
      LOG(warn, "backup chain {} uploads all data again, because the remote has archived its packs", id());
      co_return false;
    }
  }
  const std::optional<remote::Retention> wanted = bucket_.pack_retention();
  if (!complete || !*complete || !wanted || wanted->mode != remote::LockMode::compliance) co_return complete;
  Result<bool> weaker = co_await has_governance_packs(reader, trees.table);
  if (weaker.code() == Errc::corrupt) co_return false;
  if (!weaker) co_return weaker;
  if (*weaker) LOG(info, "backup chain {} uploads all data again, to lock it in compliance mode", id());
  co_return !*weaker;
}

Task<Result<void>> FencedChain::publish_head() {
  head_.reset();
  if (state_.head_pending) {
    CO_TRY(co_await write_manifest(bucket_, state_.head_id(), *state_.head));
    state_.head_pending = false;
    CO_TRY(co_await cell_.store());
  }
  if (state_.head) head_ = state_.head->to_info(state_.head_id());
  co_return Result<void>();
}

Task<Result<void>> FencedChain::publish_removal(BackupId backup) {
  Result<void> written = co_await write_tombstone(bucket_, backup, state_.removed_unix_ns);
  if (written) std::erase(state_.pending_removals, backup.sequence);
  if (written.code() != Errc::no_space) co_return std::move(written);
  // Without its manifest, the backup's packs can be pruned. The tombstone stays pending until that has made room.
  CO_TRY(const StoredObject manifest, co_await bucket_.find(backup.manifest_name()));
  if (manifest.versions.empty()) co_return Result<void>();
  CO_TRY(co_await bucket_.refresh());
  CO_TRY(co_await bucket_.remove(manifest));
  co_return Result<void>();
}

// What a full bucket refuses stays pending, because removing and pruning must still work.
Task<Result<void>> FencedChain::complete_pending() {
  const std::vector<uint64_t> removals = state_.pending_removals;
  const auto publish = [&](size_t i) { return publish_removal({id(), removals[i]}); };
  CO_TRY(co_await in_parallel(bucket_.environment().loop, removals.size(), publish));
  if (state_.pending_removals != removals) CO_TRY(co_await cell_.store());
  Result<void> published = co_await publish_head();
  if (published.code() == Errc::no_space && state_.head_pending) co_return Result<void>();
  co_return std::move(published);
}

Task<Result<Checkpoint>> FencedChain::choose_start(std::string identity, bool full) {
  if (const auto& last = state_.checkpoint; last && (!full || (last->is_full && last->identity == identity))) {
    CO_TRY(const bool usable, co_await can_reuse(last->trees, /*is_head=*/false));
    if (usable && last->identity == identity) co_return *last;
    if (usable) co_return Checkpoint{.trees = last->trees, .identity = identity};
  }
  state_.checkpoint.reset();
  if (state_.head && !state_.head_distrusted && !full) {
    CO_TRY(const bool usable, co_await can_reuse(state_.head->trees, /*is_head=*/true));
    if (usable) co_return Checkpoint{.trees = state_.head->trees, .identity = identity, .base = state_.head->snapshot};
  }
  co_return Checkpoint{.identity = identity, .is_full = true};
}

Task<Result<Upload>> FencedChain::begin(Snapshot snapshot, bool full) {
  co_await close();
  CO_TRY(co_await publish_head());
  CO_TRY(co_await bucket_.refresh());
  CO_TRY(Checkpoint start, co_await choose_start(std::move(snapshot.identity), full));
  const int64_t new_packs_unix_s = bucket_.pack_retention().value_or(remote::Retention()).until_unix_s;
  int64_t& retained_unix_s = start.trees.retained_until_unix_s;
  retained_unix_s = start.trees.table.empty() ? new_packs_unix_s : std::min(retained_unix_s, new_packs_unix_s);
  ++state_.writer;
  CO_TRY(co_await cell_.store());

  writer_ = std::make_unique<BackupWriter>(bucket_, cell_, start);
  Upload upload{.tree = writer_.get(), .position = std::move(start.position)};
  if (start.base) upload.base = start.base->to_snapshot();
  co_return std::move(upload);
}

// The earlier of two dates, because the server's is too late in a copy of the bucket, and our clock may be ahead.
Task<Result<int64_t>> FencedChain::last_commit_unix_s() {
  if (!state_.head) co_return int64_t{0};
  const int64_t recorded_unix_s = state_.head->completed_unix_ns / seconds(1).ns;
  CO_TRY(const StoredObject manifest, co_await bucket_.find(state_.head_id().manifest_name()));
  if (manifest.original() == nullptr) co_return int64_t{0};
  co_return std::min(recorded_unix_s, manifest.original()->modified_unix_s);
}

// Afterwards, all that a restore needs exists, and is locked for one period from the time of the call.
// The recorded lock is not enough: the bucket may be a copy without the locks, even under the same URL.
Task<Result<void>> FencedChain::check_and_lock(Trees& trees) {
  const int64_t needed_unix_s = lock_end_unix_s();
  int64_t& retained_unix_s = trees.retained_until_unix_s;
  if (needed_unix_s != 0 && retained_unix_s >= needed_unix_s) {
    CO_TRY(const int64_t commit_unix_s, co_await last_commit_unix_s());
    CO_TRY(co_await lock_new_packs(writer_->reader(), trees.table, retained_unix_s, commit_unix_s));
  } else {
    // All get the same date, so that this is due only once in half a period.
    retained_unix_s = bucket_.pack_retention().value_or(remote::Retention()).until_unix_s;
    CO_TRY(co_await check_packs(writer_->reader(), trees.table, retained_unix_s));
  }
  if (needed_unix_s == 0) co_return Result<void>();

  CO_TRY(const StoredObject descriptor, co_await bucket_.find(kDescriptorName));
  if (descriptor.original() == nullptr) co_return Result<void>();
  // Another chain may extend it further at the same time, which makes the server refuse this request.
  if (co_await bucket_.retain(*descriptor.original(), needed_unix_s)) co_return Result<void>();
  CO_TRY(co_await bucket_.retain(*descriptor.original(), needed_unix_s));
  co_return Result<void>();
}

Task<Result<BackupInfo>> FencedChain::commit(BackupInfo info) {
  ASSERT(writer_ != nullptr);
  CO_TRY(Checkpoint result, co_await writer_->finish());
  if (writer_->reader().found_damage()) {
    co_return Error(Errc::corrupt, "the previous backup is corrupt; the next backup uploads all data again");
  }
  CO_TRY(co_await bucket_.refresh());
  const Duration lock_period = seconds(bucket_.lock_period_s());
  info.locked_until_unix_ns = lock_period.ns == 0 ? 0 : wall().unix_ns() + lock_period.ns;
  CO_TRY(co_await check_and_lock(result.trees));
  CO_TRY(co_await list_own_history());
  co_await close();

  info.cluster = state_.cluster;
  info.uploaded_bytes = result.uploaded_bytes;
  info.completed_unix_ns = wall().unix_ns();
  ++state_.sequence;
  state_.head = Manifest::of(info, result.trees);
  state_.head_pending = true;
  state_.head_distrusted = false;
  state_.checkpoint.reset();
  CO_TRY(co_await cell_.store());
  CO_TRY(co_await publish_head());
  co_return *head_;
}

Result<void> FencedChain::check_idle() const {
  if (writer_) return Error(Errc::busy, "a backup of this source is in progress; repeat this when it has ended");
  return {};
}

Task<Result<void>> FencedChain::distrust() {
  CO_TRY(check_idle());
  state_.head_distrusted = true;
  state_.checkpoint.reset();
  co_return co_await cell_.store();
}

Task<Result<bool>> FencedChain::needs_tombstone(BackupId backup) {
  auto manifest = co_await read_backup(bucket_, backup);
  if (manifest.code() == Errc::not_found) co_return state_.is_live(backup.sequence);
  if (is_damaged_object(manifest.code())) co_return true;
  if (!manifest) co_return std::move(manifest).error();
  CO_TRY(const int64_t until_unix_ns, co_await confirm_lock(bucket_, backup, manifest->locked_until_unix_ns));
  const int64_t now_unix_ns = earliest_unix_ns(wall());
  if (until_unix_ns == 0 || until_unix_ns <= now_unix_ns) co_return true;
  const int64_t hours = (until_unix_ns - now_unix_ns) / seconds(3600).ns + 1;
  co_return Error(Errc::condition_failed,
                  fmt::format("backup {} is locked by the bucket's object lock; it can be removed in {} h",
                              backup.to_string(), hours));
}

Task<Result<void>> FencedChain::remove(std::vector<std::string> ids, std::function<bool()> is_wanted) {
  CO_TRY(check_idle());
  if (ids.empty()) co_return Result<void>();
  CO_TRY(co_await list_own_history());
  std::set<uint64_t> sequences;
  for (const std::string& text : ids) {
    CO_TRY(const BackupId backup, BackupId::parse(text));
    if (backup.chain != id()) {
      co_return Error(Errc::invalid_argument, fmt::format("backup {} is in a chain that this cluster does not write; "
                                                          "`cairn backup prune --foreign-chain` deletes such a chain",
                                                          text));
    }
    if (backup.sequence > state_.sequence) continue;
    CO_TRY(const bool needed, co_await needs_tombstone(backup));
    if (needed) sequences.insert(backup.sequence);
  }
  for (auto next = sequences.begin(); next != sequences.end();) {
    if (state_.pending_removals.size() >= kRemovalsPerStore) {
      co_return Error(Errc::no_space, "the remote is full; run `cairn backup prune` before you remove more backups");
    }
    if (is_wanted && !is_wanted())
      co_return Error(Errc::condition_failed, "a job has begun to use the backup; see cairn backup jobs");
    for (; next != sequences.end() && state_.pending_removals.size() < kRemovalsPerStore; ++next) {
      state_.pending_removals.push_back(*next);
      state_.removed.add(*next);
      if (*next != state_.sequence) continue;
      state_.head.reset();
      state_.head_pending = false;
    }
    state_.removed_unix_ns = latest_unix_ns(wall());
    CO_TRY(co_await cell_.store());
    CO_TRY(co_await complete_pending());
  }
  co_return Result<void>();
}

Task<Result<PruneResult>> FencedChain::make_room() {
  CO_TRY(check_idle());
  state_.checkpoint.reset();
  CO_TRY(co_await cell_.store());
  co_return co_await prune_older_than(Duration());
}

Task<Result<PruneResult>> FencedChain::prune_older_than(Duration grace) {
  CO_TRY(check_idle());
  CO_TRY(const History history, co_await list_own_history());
  CO_TRY(PruneResult result, co_await prune_chain(bucket_, cell_, history, grace));
  CO_TRY(co_await complete_pending());
  result.pending = result.pending || state_.head_pending || !state_.pending_removals.empty();
  co_return result;
}

Task<void> FencedChain::close() {
  if (!writer_) co_return;
  co_await writer_->close();
  const bool found_damage = writer_->reader().found_damage();
  writer_.reset();
  // Otherwise every later backup would fail at the same place. If this fails, the next one finds the damage again.
  if (found_damage) (void)co_await distrust();
}

}  // namespace

Task<Result<std::unique_ptr<Chain>>> open_fenced_chain(Bucket& bucket, StateCell& cell, ChainOwner owner) {
  CO_TRY(bucket.check_writable());
  CO_TRY(const std::string stored, co_await cell.load());
  auto chain = std::make_unique<FencedChain>(bucket, cell, ChainState::decode(stored).value_or(ChainState()));
  CO_TRY(co_await chain->open(owner));
  co_return std::unique_ptr<Chain>(std::move(chain));
}

}  // namespace cairn::backup::repo
