#include "backup/repository/pack_table.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "backup/repository/layout.h"
#include "file/codec.h"
#include "reactor/parallel.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kMaxSparsePacks = 65536;
constexpr uint64_t kLivePerWastedByte = 16;

Task<Result<std::optional<PackRow>>> next_row(Walker& table) {
  while (!table.done() && table.level() > 0) CO_TRY(co_await table.enter());
  if (table.done()) co_return std::optional<PackRow>();
  CO_TRY(const PackRow row, PackRow::decode(table.item()));
  table.skip();
  co_return std::optional(row);
}

Task<Result<std::set<Id128>>> packs_of_nodes(Walker table) {
  std::set<Id128> packs;
  while (!table.done()) {
    packs.insert(table.item().block->pack);
    if (table.level() > 1) {
      CO_TRY(co_await table.enter());
    } else {
      table.skip();
    }
  }
  co_return std::move(packs);
}

// Looks up ascending packs in one listing.
class PackCheck {
 public:
  using Filter = std::function<bool(const remote::ListEntry&)>;

  // It leaves the locks alone that `skips` selects.
  PackCheck(PackReader& reader, int64_t retain_until_unix_s, Filter skips = {})
      : reader_(reader),
        lister_(reader.bucket(), packs_prefix(reader.chain())),
        until_unix_s_(retain_until_unix_s),
        skips_(std::move(skips)) {}

  Task<Result<void>> expect(Id128 pack, std::optional<uint32_t> size_bytes) {
    const std::string name = pack_name(reader_.chain(), pack);
    std::optional<StoredObject> object;
    do {
      CO_TRY(object, co_await lister_.next());
    } while (object && object->name < name);
    // A version behind a delete marker can be restored, but a lifecycle rule may soon expire it.
    if (!object || object->name != name || object->versions.front().is_delete_marker)
      co_return reader_.damage(pack, "is missing");
    if (size_bytes && object->versions.front().size != *size_bytes)
      co_return reader_.damage(pack, "has the wrong size");
    if (object->versions.front().is_archived) {
      co_return Error(
          Errc::permission_denied,
          "pack " + name + " is in an archive storage class; remove the bucket's lifecycle rule, then back up again");
    }
    const remote::ListEntry& version = *object->original();
    if (until_unix_s_ != 0 && !(skips_ && skips_(version))) {
      to_retain_.emplace_back(pack, version);
      if (to_retain_.size() == kReadBatchEntries) co_return co_await flush();
      co_return Result<void>();
    }
    if (extremes_.empty()) extremes_.assign(2, version);
    if (version.modified_unix_s < extremes_.front().modified_unix_s) extremes_.front() = version;
    if (version.modified_unix_s > extremes_.back().modified_unix_s) extremes_.back() = version;
    co_return Result<void>();
  }

  Task<Result<void>> flush() {
    Bucket& bucket = reader_.bucket();
    const auto versions = std::exchange(to_retain_, {});
    co_return co_await in_parallel(bucket.environment().loop, versions.size(),
                                   [&](size_t i) { return retain(versions[i].first, versions[i].second); });
  }

  // Of the packs whose locks it has not asked for.
  const std::vector<remote::ListEntry>& oldest_and_newest() const { return extremes_; }

 private:
  Task<Result<void>> retain(Id128 pack, const remote::ListEntry& version) {
    const remote::LockMode wanted = reader_.bucket().pack_retention()->mode;
    CO_TRY(const remote::LockMode mode, co_await reader_.bucket().retain(version, until_unix_s_));
    if (mode == wanted || mode == remote::LockMode::compliance) co_return Result<void>();
    co_return reader_.damage(pack, "is only locked in governance mode; back up again, which uploads all data");
  }

  PackReader& reader_;
  ObjectLister lister_;
  int64_t until_unix_s_;
  Filter skips_;
  std::vector<std::pair<Id128, remote::ListEntry>> to_retain_;
  std::vector<remote::ListEntry> extremes_;
};

Task<Result<void>> check_table(PackReader& reader, std::string root, PackCheck& check) {
  Walker table(reader, root);
  CO_TRY(const auto own_packs, co_await packs_of_nodes(table));
  for (auto own = own_packs.begin();;) {
    CO_TRY(const auto row, co_await next_row(table));
    for (; own != own_packs.end() && (!row || *own < row->pack); ++own)
      CO_TRY(co_await check.expect(*own, std::nullopt));
    if (!row) co_return co_await check.flush();
    CO_TRY(co_await check.expect(row->pack, row->size_bytes));
  }
}

}  // namespace

Result<PackRow> PackRow::decode(const Item& entry) {
  PackRow row;
  if (!file::decode(entry.key, row.pack) || !file::decode(entry.value, row.live_bytes, row.size_bytes) ||
      row.live_bytes == 0 || row.live_bytes > row.size_bytes) {
    return Error(Errc::corrupt, "the backup's pack table is malformed");
  }
  return row;
}

Task<Result<std::string>> update_table(PackReader& reader, PackWriter& writer, std::string root,
                                       const UsageDelta& delta) {
  Walker old(reader, root);
  Editor editor(reader, writer, PackKind::table_nodes, root);
  for (const auto& [pack, change] : delta.live_bytes) {
    if (change == 0) continue;
    const std::string key = PackRow::key_of(pack);
    PackRow row{.size_bytes = static_cast<uint32_t>(change)};  // all of a new pack is live
    CO_TRY(const auto entry, co_await old.find(key));
    if (entry) {
      CO_TRY(row, PackRow::decode(*entry));
    }
    const int64_t live_bytes = row.live_bytes + change;
    if (live_bytes < 0 || live_bytes > row.size_bytes) co_return reader.damage(pack, "does not match the pack table");
    if (live_bytes == 0) {
      CO_TRY(co_await editor.erase({key, key + '\0'}));
    } else {
      CO_TRY(co_await editor.put({key, file::encode(static_cast<uint32_t>(live_bytes), row.size_bytes)}));
    }
  }
  co_return co_await editor.finish();
}

Task<Result<void>> check_packs(PackReader& reader, std::string root, int64_t retain_until_unix_s) {
  PackCheck check(reader, retain_until_unix_s);
  co_return co_await check_table(reader, std::move(root), check);
}

Task<Result<void>> lock_new_packs(PackReader& reader, std::string root, int64_t retain_until_unix_s,
                                  int64_t locked_before_unix_s) {
  PackCheck recent(reader, retain_until_unix_s, [&](const remote::ListEntry& pack) {
    return std::max(pack.modified_unix_s, pack.received_unix_s) < locked_before_unix_s;
  });
  CO_TRY(co_await check_table(reader, root, recent));
  const remote::LockMode wanted = reader.bucket().pack_retention()->mode;
  for (const remote::ListEntry& sample : recent.oldest_and_newest()) {
    CO_TRY(const auto lock, co_await reader.bucket().retention_of(sample));
    const bool strong = lock && (lock->mode == wanted || lock->mode == remote::LockMode::compliance);
    if (strong && lock->until_unix_s >= retain_until_unix_s) continue;
    // The sample is locked last, so that the next attempt notices if this one is interrupted.
    PackCheck others(reader, retain_until_unix_s, [&](const auto& pack) { return pack.key == sample.key; });
    CO_TRY(co_await check_table(reader, root, others));
    PackCheck last(reader, retain_until_unix_s, [&](const auto& pack) { return pack.key != sample.key; });
    co_return co_await check_table(reader, root, last);
  }
  co_return Result<void>();
}

Task<Result<bool>> has_governance_packs(PackReader& reader, std::string root) {
  PackCheck check(reader, 0);
  CO_TRY(co_await check_table(reader, std::move(root), check));
  for (const remote::ListEntry& version : check.oldest_and_newest()) {
    CO_TRY(const auto retention, co_await reader.bucket().retention_of(version));
    if (retention && retention->mode == remote::LockMode::governance) co_return true;
  }
  co_return false;
}

Task<Result<bool>> has_archived_packs(PackReader& reader) {
  ObjectLister lister(reader.bucket(), packs_prefix(reader.chain()));
  for (;;) {
    CO_TRY(const auto pack, co_await lister.next());
    if (!pack || pack->versions.front().is_archived) co_return pack.has_value();
  }
}

Task<Result<std::set<Id128>>> find_sparse_packs(PackReader& reader, std::string root) {
  Walker table(reader, root);
  std::set<Id128> sparse;
  uint64_t live_bytes = 0;
  uint64_t wasted_bytes = 0;
  for (;;) {
    CO_TRY(const auto row, co_await next_row(table));
    if (!row) break;
    live_bytes += row->live_bytes;
    if (row->live_bytes >= row->size_bytes / 4) continue;
    wasted_bytes += row->size_bytes - row->live_bytes;
    if (sparse.size() < kMaxSparsePacks) sparse.insert(row->pack);
  }
  if (wasted_bytes * kLivePerWastedByte < live_bytes) sparse.clear();
  co_return std::move(sparse);
}

}  // namespace cairn::backup::repo
