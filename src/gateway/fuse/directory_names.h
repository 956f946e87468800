// DirectoryNames: the one name under which the kernel has each directory, also after its timeout.
//
// When a lookup finds a directory elsewhere, the kernel moves it. It can't while any rename holds its locks, and fails
// with ESTALE (__d_unalias() in fs/dcache.c). Its second try succeeds only if the old name has been dropped.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace cairn::fuse {

class DirectoryNames {
 public:
  using Name = std::pair<uint64_t, std::string>;  // in a directory, as the kernel has it

  void set(const Name& name, uint64_t inode) {
    forget(inode);
    take(name);
    names_[inode] = inodes_.emplace(name, inode).first;
  }
  void forget(uint64_t inode) {
    if (const auto entry = names_.extract(inode); !entry.empty()) inodes_.erase(entry.mapped());
  }
  std::optional<uint64_t> take(const Name& name) {
    const auto entry = inodes_.extract(name);
    if (entry.empty()) return std::nullopt;
    names_.erase(entry.mapped());
    return entry.mapped();
  }
  const Name* find(uint64_t inode) const { return names_.contains(inode) ? &names_.at(inode)->first : nullptr; }

 private:
  std::map<Name, uint64_t> inodes_;
  std::map<uint64_t, std::map<Name, uint64_t>::iterator> names_;
};

}  // namespace cairn::fuse
