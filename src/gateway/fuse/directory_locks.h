// DirectoryLocks: which locks the kernel is likely to hold, judging by the changes that it requests.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <variant>

#include "base/time.h"
#include "file/protocol.h"

namespace cairn::fuse {

class DirectoryLocks {
 public:
  void begin(uint64_t directory, const file::Operation& change) { held_.insert(lock_of(directory, change)); }
  void end(uint64_t directory, const file::Operation& change, Time now) {
    held_.erase(held_.find(lock_of(directory, change)));
    if (next_sweep_ < now) {
      std::erase_if(busy_until_, [now](const auto& entry) { return entry.second < now; });
      next_sweep_ = now + kBusyTime;
    }
    busy_until_[lock_of(directory, change)] = now + kBusyTime;
  }
  bool is_renaming(Time now) const { return is_busy(kRenameLock, now); }
  // To move a directory to where a lookup has found it, the kernel only tries these two locks.
  bool may_prevent_move(uint64_t old_parent, Time now) const { return is_busy(old_parent, now) || is_renaming(now); }

 private:
  static constexpr uint64_t kRenameLock = 0;                // of the whole mount, for renames between directories
  static constexpr Duration kBusyTime = milliseconds(100);  // a program's next change may be about to come

  static uint64_t lock_of(uint64_t directory, const file::Operation& change) {
    const auto* rename = std::get_if<file::op::Rename>(&change);
    const bool crosses = rename != nullptr && rename->to_directory.inode != directory;
    return crosses || std::holds_alternative<file::op::Exchange>(change) ? kRenameLock : directory;
  }
  bool is_busy(uint64_t lock, Time now) const {
    return held_.contains(lock) || (busy_until_.contains(lock) && now < busy_until_.at(lock));
  }

  std::multiset<uint64_t> held_;
  std::map<uint64_t, Time> busy_until_;
  Time next_sweep_{};
};

}  // namespace cairn::fuse
