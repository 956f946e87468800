// DirectoryNames: the one name under which the kernel has each directory, also after its timeout.
//
// When a lookup finds a directory elsewhere, the kernel moves it. It can't while any rename holds its locks, and fails
// with ESTALE (__d_unalias() in fs/dcache.c). Its second try succeeds if the directory has left the old
// place by then: dropped, or moved by a lookup outside the rename. Only the latter works for one that is in use.
#pragma once

#include <algorithm>
#include <climits>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "gateway/fuse/libfuse.h"

namespace cairn::fuse {

class DirectoryNames {
 public:
  using Name = std::pair<uint64_t, std::string>;  // in a directory, as the kernel has it

  void set(const Name& name, uint64_t inode) {
    erase_name(inode);
    take(name);
    names_[inode] = inodes_.emplace(name, inode).first;
  }
  // A new lookup can overtake the FORGET for earlier ones, so a name stays until the kernel has forgotten them all.
  void count_lookup(uint64_t inode) { ++lookups_[inode]; }
  void forget(uint64_t inode, uint64_t lookups) {
    const auto found = lookups_.find(inode);
    if (found == lookups_.end()) return;
    found->second -= std::min(found->second, lookups);
    if (found->second > 0) return;
    lookups_.erase(found);
    erase_name(inode);
  }
  std::optional<uint64_t> take(const Name& name) {
    const auto entry = inodes_.extract(name);
    if (entry.empty()) return std::nullopt;
    names_.erase(entry.mapped());
    return entry.mapped();
  }
  const Name* find(uint64_t inode) const { return names_.contains(inode) ? &names_.at(inode)->first : nullptr; }
  // From the mount's root, with a leading slash. None: an ancestor is unknown, or outdated names form a cycle.
  std::optional<std::string> path_of(const Name& name) const {
    std::string path;
    for (const Name* at = &name; at != nullptr && path.size() < PATH_MAX; at = find(at->first)) {
      path.insert(0, "/" + at->second);
      if (at->first == FUSE_ROOT_ID) return path;
    }
    return std::nullopt;
  }

 private:
  void erase_name(uint64_t inode) {
    if (const auto entry = names_.extract(inode); !entry.empty()) inodes_.erase(entry.mapped());
  }

  std::map<uint64_t, uint64_t> lookups_;
  std::map<Name, uint64_t> inodes_;
  std::map<uint64_t, std::map<Name, uint64_t>::iterator> names_;
};

}  // namespace cairn::fuse
