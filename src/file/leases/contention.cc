#include "file/leases/contention.h"

#include <utility>

namespace cairn::file {
namespace {

constexpr Duration kContendedTime = seconds(2);
constexpr Duration kAwaitedTime = milliseconds(300);
constexpr uint32_t kChangesOfContendedFile = 3;

}  // namespace

void Contention::note_recall(uint64_t inode) {
  File& file = files_[inode];
  file.until = clock_.now() + kContendedTime;
  file.shared = true;
}

void Contention::note_waiter(uint64_t inode) {
  if (const auto found = files_.find(inode); found != files_.end())
    found->second.awaited_until = clock_.now() + kAwaitedTime;
}

Contention::File* Contention::use(uint64_t inode, Id128 client) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return nullptr;
  File& file = found->second;
  file.shared |= std::exchange(file.last_client, client) != client;
  return &file;
}

void Contention::note_change(uint64_t inode, Id128 client) {
  File* file = use(inode, client);
  if (file == nullptr) return;
  file->awaited_until = {};
  if (!std::exchange(file->shared, false)) return;
  file->until = clock_.now() + kContendedTime;
  ++file->shared_changes;
}

LeaseKinds Contention::admit(uint64_t inode, Id128 client, bool needs_lease) {
  const File* file = use(inode, client);
  if (file == nullptr) return kAllLeases;
  if (clock_.now() < file->awaited_until) return 0;
  return needs_lease || file->shared_changes < kChangesOfContendedFile ? kNameLease | kReadLease : kNameLease;
}

void Contention::expire() {
  std::erase_if(files_, [now = clock_.now()](const auto& entry) {
    return entry.second.until < now && entry.second.awaited_until < now;
  });
}

}  // namespace cairn::file
