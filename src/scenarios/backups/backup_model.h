// BackupModel: the content of each snapshot that a backup has begun to copy, and which backups must exist.
//
// The content is read from the snapshot, so writes with an unknown outcome leave no doubt about it. The scenarios
// `volumes` and `files` check that snapshots themselves are right.
#pragma once

#include <map>
#include <set>
#include <string>
#include <tuple>

#include "scenarios/backups/backup_content.h"
#include "sim/check.h"
#include "sim/coverage.h"

namespace cairn::scenarios {

class BackupModel {
 public:
  using Listing = std::map<std::string, backup::BackupInfo>;  // by id
  enum class Audit : uint8_t { new_backups, all_backups };

  BackupModel(sim::Check& check, sim::Coverage& coverage, uint32_t keep_last)
      : check_(check), coverage_(coverage), keep_last_(keep_last) {}

  bool knows(const backup::Source& source, const backup::Snapshot& snapshot) const;
  void record(const backup::Source& source, const backup::Snapshot& snapshot, BackupContent content);
  void allow_removal(const std::string& id) { removed_.insert(id); }
  // The chain's listed backups may become unreadable, but must never yield other data.
  void allow_damage(const std::string& chain);

  // Lists and reads a bucket that does not change meanwhile.
  Task<Result<void>> audit(backup::Repository* repository, Audit which);
  void expect_content(const backup::BackupInfo& info, const BackupContent& found, const std::string& what);
  // Unless its removal is allowed.
  void expect_listed(const std::string& id);

  // Both as of the last audit.
  const Listing& listed() const { return listed_; }
  bool is_unreadable(const std::string& id) const { return unreadable_.contains(id); }

 private:
  using Key = std::tuple<Id128, std::string, int64_t>;
  static Key key_of(const backup::Source& source, const backup::Snapshot& snapshot) {
    return {source.id, snapshot.name, snapshot.created_unix_ns};
  }
  bool has_expired(const backup::BackupInfo& info) const;

  sim::Check& check_;
  sim::Coverage& coverage_;
  const uint32_t keep_last_;
  std::map<Key, BackupContent> snapshots_;
  Listing listed_;
  std::set<std::string> removed_;  // by request
  std::set<std::string> gone_;
  std::set<std::string> damaged_;
  std::set<std::string> unreadable_;
};

}  // namespace cairn::scenarios
