// GroupCensus: which consistency groups are complete in a set of backups.
//
// Each backup records the number and a digest of the volumes that its group should have, including those that have
// failed or were left out. The group is complete if that many volumes have a backup with its snapshot and digest.
#pragma once

#include <map>
#include <set>
#include <string>
#include <tuple>

#include "backup/types.h"
#include "base/hex.h"
#include "base/sha256.h"

namespace cairn::backup {

// In a backup's copy of the snapshot's labels. One snapshot can span several groups.
inline constexpr const char* kGroupMembersLabel = "cairn/group-members";

struct GroupMembers {
  static GroupMembers of(const std::set<std::string>& keys) {
    std::string text;
    for (const std::string& key : keys) text += key + '\n';
    return {static_cast<uint32_t>(keys.size()), to_hex(sha256(text)).substr(0, 32)};
  }

  uint32_t size = 0;
  std::string digest{};
};

inline std::string group_digest_of(const BackupInfo& info) {
  const auto label = info.snapshot.labels.find(kGroupMembersLabel);
  return label == info.snapshot.labels.end() ? "" : label->second;
}

class GroupCensus {
 public:
  void add(const BackupInfo& info) {
    if (!info.group.empty()) members_[key_of(info)].insert(info.source.id);
  }
  const std::set<Id128>& members(const BackupInfo& info) const {
    const auto found = members_.find(key_of(info));
    return found == members_.end() ? none_ : found->second;
  }
  bool lacks_members(const BackupInfo& info) const {
    return !info.group.empty() && members(info).size() < info.group_size;
  }

 private:
  // A snapshot's name can be reused.
  using Key = std::tuple<std::string, int64_t, std::string>;
  static Key key_of(const BackupInfo& info) {
    return {info.group, info.snapshot.created_unix_ns, group_digest_of(info)};
  }

  std::map<Key, std::set<Id128>> members_;
  std::set<Id128> none_;
};

}  // namespace cairn::backup
