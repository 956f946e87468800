#include "backup/repository/pruner.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "backup/repository/errors.h"
#include "backup/repository/pack_table.h"
#include "base/bounded_clock.h"
#include "base/log.h"
#include "reactor/parallel.h"

namespace cairn::backup::repo {
namespace {

constexpr Duration kTombstoneLifetime = seconds(int64_t{7} * 86400);

// False: it is locked, or the server keeps failing to delete it. Neither must stop the pruning of others.
Task<Result<bool>> try_delete(Bucket& bucket, const StoredObject& object) {
  Result<bool> deleted = co_await bucket.remove(object);
  if (deleted.code() != Errc::unavailable) co_return deleted;
  CO_TRY(co_await bucket.refresh());  // fails in an outage
  LOG(warn, "cannot delete an unused object now: {}", deleted.error().message());
  co_return false;
}

Task<Result<void>> delete_object(Bucket& bucket, const StoredObject& object, PruneResult& result) {
  CO_TRY(const bool deleted, co_await try_delete(bucket, object));
  if (deleted) {
    for (const remote::ListEntry& version : object.versions) result.deleted_bytes += version.size;
  } else {
    result.pending = true;
  }
  co_return Result<void>();
}

Task<Result<void>> delete_objects(Bucket& bucket, std::vector<StoredObject> objects, PruneResult& result) {
  co_return co_await in_parallel(bucket.environment().loop, objects.size(),
                                 [&](size_t i) { return delete_object(bucket, objects[i], result); });
}

class Pruner {
 public:
  Pruner(Bucket& bucket, ChainCell& cell, const History& history, Duration grace)
      : bucket_(bucket),
        cell_(cell),
        history_(history),
        grace_(grace),
        chain_(cell.state().chain),
        tuning_(bucket.environment().tuning),
        reader_(bucket, chain_) {}

  Task<Result<PruneResult>> run() {
    CO_TRY(co_await check_live_backups_are_listed());
    Loop& loop = bucket_.environment().loop;
    std::vector<StoredObject> old_tombstones;
    for (const auto& [sequence, listed] : history_) {
      if (!listed.manifest.versions.empty()) {
        backups_.push_back({.sequence = sequence});
      } else if (is_older(listed.tombstone, kTombstoneLifetime)) {
        old_tombstones.push_back(listed.tombstone);
      }
    }
    CO_TRY(co_await in_parallel(loop, backups_.size(), [&](size_t i) { return load(backups_[i]); }));
    CO_TRY(co_await cell_.store());
    CO_TRY(co_await in_parallel(loop, backups_.size(), [&](size_t i) { return expire(backups_[i]); }));
    CO_TRY(co_await delete_objects(bucket_, std::move(old_tombstones), result_));

    ObjectLister lister(bucket_, packs_prefix(chain_));
    for (;;) {
      CO_TRY(auto packs, co_await lister.next_batch(tuning_.prune_batch_packs));
      if (packs.empty()) co_return result_;
      co_await choose_candidates(std::move(packs));
      CO_TRY(co_await spare_used_packs());
      CO_TRY(co_await delete_candidates());
    }
  }

 private:
  struct Backup {
    uint64_t sequence = 0;
    std::optional<int64_t> removed_unix_ns{};
    std::string table{};  // empty: it needs no packs
  };

  bool is_older(const StoredObject& object, Duration age) const {
    return object.versions.front().modified_unix_s <= bucket_.server_unix_s() - age.ms() / 1000;
  }

  Error blocked_by(const Backup& backup, Error error) const {
    if (!is_damaged_object(error.code())) return error;
    bucket_.report_damage(BackupId{chain_, backup.sequence}.to_string(), error);
    return {error.code(), fmt::format("{}; pruning cannot continue until you remove backup {}", error.message(),
                                      BackupId{chain_, backup.sequence}.to_string())};
  }

  // A missing manifest may return, for example while the bucket is being copied, and then needs its packs.
  Task<Result<void>> check_live_backups_are_listed() {
    const ChainState& state = cell_.state();
    const std::vector<uint64_t> live = state.removed.others(state.sequence - (state.head_pending ? 1 : 0));
    for (const uint64_t sequence : live) {
      if (history_.contains(sequence) && history_.at(sequence).manifest.original() != nullptr) continue;
      CO_TRY(const auto removed, co_await find_removal(sequence));
      if (removed) continue;
      const std::string name = BackupId{chain_, sequence}.manifest_name();
      co_return blocked_by({.sequence = sequence}, Error(Errc::corrupt, "the manifest " + name + " is missing"));
    }
    co_return Result<void>();
  }

  // Returns its time. The cell learns of a removal by a copy of this cluster before anything is deleted.
  Task<Result<std::optional<int64_t>>> find_removal(uint64_t sequence) {
    ChainState& state = cell_.state();
    std::optional<int64_t> unix_ns;
    if (state.removed.contains(sequence)) unix_ns = state.removed_unix_ns;
    if (!history_.contains(sequence) || history_.at(sequence).tombstone.original() == nullptr) co_return unix_ns;
    const auto tombstone = co_await read_tombstone(bucket_, {chain_, sequence});
    if (!tombstone && !(unix_ns && is_damaged_object(tombstone.code()))) co_return tombstone.error();
    if (!tombstone || !tombstone->has_value()) co_return unix_ns;
    state.removed.add(sequence);
    state.removed_unix_ns = std::max(state.removed_unix_ns, **tombstone);
    co_return *tombstone;
  }

  Task<Result<void>> load(Backup& backup) {
    const BackupId id{chain_, backup.sequence};
    const ListedBackup& listed = history_.at(backup.sequence);
    CO_TRY(backup.removed_unix_ns, co_await find_removal(backup.sequence));
    if (listed.manifest.original() == nullptr) co_return Result<void>();
    auto manifest = co_await read_manifest(bucket_, id);
    if (manifest) {
      backup.table = std::move(manifest->trees.table);
    } else if (!backup.removed_unix_ns || !is_lost_object(manifest.code())) {
      co_return blocked_by(backup, std::move(manifest).error());
    }
    co_return Result<void>();
  }

  // A removed backup keeps its packs for the grace period, so that a restore in another cluster can finish.
  Task<Result<void>> expire(Backup& backup) {
    if (!backup.removed_unix_ns) co_return Result<void>();
    bool deleted = false;
    if (grace_.ns == 0 || *backup.removed_unix_ns <= earliest_unix_ns(bucket_.environment().wall) - grace_.ns) {
      CO_TRY(deleted, co_await try_delete(bucket_, history_.at(backup.sequence).manifest));
    }
    if (deleted) backup.table.clear();
    result_.pending = result_.pending || !deleted;
    co_return Result<void>();
  }

  Task<void> choose_candidates(std::vector<StoredObject> packs) {
    const size_t prefix_bytes = packs_prefix(chain_).size();
    for (size_t i = 0; i < packs.size(); ++i) {
      if (i % kReadBatchEntries == 0) co_await bucket_.environment().loop.yield();
      const std::optional<Id128> id = Id128::parse(std::string_view(packs[i].name).substr(prefix_bytes));
      if (id && writer_of(*id) <= cell_.state().writer) candidates_[PackRow::key_of(*id)] = std::move(packs[i]);
    }
  }

  Task<Result<void>> spare_used_packs() {
    const ChainState& state = cell_.state();
    visited_.clear();
    if (state.checkpoint) CO_TRY(co_await spare(state.checkpoint->trees.table));
    if (state.head_pending) CO_TRY(co_await spare(state.head->trees.table));
    // Removed backups come last: their damage is ignored, and must not hide a shared node from the others.
    for (const bool removed : {false, true}) {
      for (const Backup& backup : backups_) {
        if (backup.removed_unix_ns.has_value() != removed) continue;
        if (tuning_.planted_bug == PlantedBug::prune_ignores_older_backups && backup.sequence != state.sequence)
          continue;
        Result<void> spared = co_await spare(backup.table);
        if (!spared && (!removed || spared.code() != Errc::corrupt))
          co_return blocked_by(backup, std::move(spared).error());
      }
    }
    co_return Result<void>();
  }

  // Reads all inner nodes, which name the table's own packs, but only the leaves that may have a candidate.
  Task<Result<void>> spare(const std::string& root) {
    for (Walker table(reader_, root); !table.done() && !candidates_.empty();) {
      const Item& item = table.item();
      if (table.level() == 0) {
        candidates_.erase(item.key);
        table.skip();
        continue;
      }
      candidates_.erase(PackRow::key_of(item.block->pack));
      const auto next = candidates_.lower_bound(item.key);
      const bool matters = table.level() > 1 || (next != candidates_.end() && next->first <= table.last_key());
      if (matters && visited_.insert(item.block->hash).second) {
        CO_TRY(co_await table.enter());
      } else {
        table.skip();
      }
    }
    co_return Result<void>();
  }

  Task<Result<void>> delete_candidates() {
    std::vector<StoredObject> garbage;
    for (auto& [key, pack] : candidates_) {
      // A young pack may belong to a backup that a copy of this cluster is about to commit.
      if (grace_.ns == 0 || is_older(pack, grace_)) {
        garbage.push_back(std::move(pack));
      } else {
        result_.pending = true;
      }
    }
    candidates_.clear();
    if (garbage.empty()) co_return Result<void>();
    CO_TRY(co_await cell_.store());  // proves that no other writer has begun since the history was listed
    co_return co_await delete_objects(bucket_, std::move(garbage), result_);
  }

  Bucket& bucket_;
  ChainCell& cell_;
  const History& history_;
  Duration grace_;  // zero: no clock is consulted
  std::string chain_;
  const Tuning& tuning_;
  PackReader reader_;
  std::vector<Backup> backups_;
  std::map<std::string, StoredObject> candidates_;  // by their keys in a pack table
  std::set<Sha256> visited_;                        // table nodes, for the current candidates
  PruneResult result_;
};

}  // namespace

Task<Result<PruneResult>> prune_chain(Bucket& bucket, ChainCell& cell, const History& history, Duration grace) {
  CO_TRY(co_await bucket.refresh());
  Pruner pruner(bucket, cell, history, grace);
  co_return co_await pruner.run();
}

Task<Result<void>> delete_whole_chain(Bucket& bucket, std::string chain) {
  CO_TRY(check_chain_id(chain));
  CO_TRY(bucket.check_writable());
  CO_TRY(co_await bucket.refresh());
  CO_TRY(const History history, co_await list_history(bucket, chain));
  PruneResult result;
  // Newest first: its lock ends last, so a locked chain stays whole.
  for (auto backup = history.rbegin(); backup != history.rend() && !result.pending; ++backup) {
    CO_TRY(co_await delete_object(bucket, backup->second.manifest, result));
  }
  if (!result.pending) {
    ObjectLister lister(bucket, kChainsPrefix + chain + "/");
    for (;;) {
      CO_TRY(auto objects, co_await lister.next_batch(bucket.environment().tuning.prune_batch_packs));
      if (objects.empty()) break;
      CO_TRY(co_await delete_objects(bucket, std::move(objects), result));
    }
  }
  if (!result.pending) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format("objects of chain {} are still locked, or the node's log shows why they stay; repeat this later",
                  chain));
}

}  // namespace cairn::backup::repo
