#include "scenarios/backups/backup_model.h"

#include <algorithm>
#include <utility>

namespace cairn::scenarios {

bool BackupModel::knows(const backup::Source& source, const backup::Snapshot& snapshot) const {
  return snapshots_.contains(key_of(source, snapshot));
}

void BackupModel::record(const backup::Source& source, const backup::Snapshot& snapshot, BackupContent content) {
  snapshots_.emplace(key_of(source, snapshot), std::move(content));
}

void BackupModel::allow_damage(const std::string& chain) {
  for (const auto& [id, info] : listed_) {
    if (info.chain == chain) damaged_.insert(id);
  }
}

void BackupModel::expect_content(const backup::BackupInfo& info, const BackupContent& found, const std::string& what) {
  const auto expected = snapshots_.find(key_of(info.source, info.snapshot));
  const std::string difference =
      expected == snapshots_.end() ? "no job has read that snapshot" : first_difference(found, expected->second);
  check_.that(difference.empty(), "{} of backup {} differs from {}@{}: {}", what, info.id, info.source.name,
              info.snapshot.name, difference);
}

void BackupModel::expect_listed(const std::string& id) {
  check_.that(listed_.contains(id) || removed_.contains(id), "backup {} is gone without a cause", id);
}

bool BackupModel::has_expired(const backup::BackupInfo& info) const {
  const auto succeeds = [&info](const auto& entry) {
    const backup::BackupInfo& other = entry.second;
    return other.chain == info.chain && other.schedule == info.schedule && other.sequence > info.sequence;
  };
  return !info.schedule.empty() && std::ranges::count_if(listed_, succeeds) >= keep_last_;
}

Task<Result<void>> BackupModel::audit(backup::Repository* repository, Audit which) {
  Listing found;
  CO_TRY(const auto chains, co_await repository->list_chains());
  for (const std::string& chain : chains) {
    CO_TRY(const backup::BackupListing listing, co_await repository->list(chain, 0));
    if (!listing.unreadable.empty()) co_return Error(Errc::corrupt, listing.unreadable.front());
    for (const backup::BackupInfo& info : listing.backups) found[info.id] = info;
  }
  const Listing before = std::exchange(listed_, std::move(found));
  for (const auto& [id, info] : before) {
    if (listed_.contains(id)) continue;
    gone_.insert(id);
    if (has_expired(info)) {
      coverage_.hit("backups.expired");
    } else {
      expect_listed(id);
    }
  }
  for (const auto& [id, info] : listed_) {
    check_.that(!gone_.contains(id), "the removed backup {} is listed again", id);
    if (const auto old = before.find(id); old != before.end()) {
      check_.that(old->second.snapshot.identity == info.snapshot.identity, "backup {} has been replaced", id);
      if (which == Audit::new_backups) continue;
    }
    const auto content = co_await content_of_backup(repository, id);
    if (content) {
      expect_content(info, *content, "the content");
      coverage_.hit("backups.compared");
    } else {
      unreadable_.insert(id);
      check_.that(content.code() == Errc::corrupt && damaged_.contains(id),
                  "the listed backup {} of {} cannot be read: {}", id, info.source.name, content.error().to_string());
    }
  }
  co_return Result<void>();
}

}  // namespace cairn::scenarios
