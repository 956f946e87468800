// PageCache: keeps the kernel's pages of open files current. docs/decisions/0090 has the kernel's rules.
//
// Invariants:
// - A read or a lock goes on only when no page is older than the ctime that the leader has given for it.
// - The kernel learns of a larger size only after the old last page is gone, and its readers have moved on.
// - No request waits here while the kernel holds a page lock for it, or holds back write-back.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>

#include "file/types.h"
#include "gateway/fuse/notifier.h"
#include "gateway/fuse/page_readers.h"
#include "reactor/sync.h"

namespace cairn::fuse {

class PageCache {
 public:
  // Orders events of this mount.
  using Tick = uint64_t;
  // Attributes from the leader, and when they were asked for.
  struct Observation {
    file::Attributes attributes;
    Tick asked = 0;
  };
  enum class Use : uint8_t {
    attributes,  // the reply carries them
    read,        // the same, and cached pages are read next
    pages,       // the reply carries none, and any page may be used next
  };

  // For the process that got a reply to apply it, before a notification would void it.
  static constexpr Duration kTimeToApply = milliseconds(5);

  PageCache(Loop& loop, Notifier& notifier) : loop_(loop), notifier_(notifier) {}

  Tick tick() { return ++clock_; }
  // For each handle that uses the cache. False: the kernel has to drop the pages when it opens the file.
  bool open(uint64_t inode, const file::Attributes& attributes, bool are_leased);
  // `was_opened`: the kernel has got the handle.
  void close(uint64_t inode, bool was_opened);
  void forget(uint64_t inode) { closed_.erase(inode); }
  // An earlier leader may have admitted writes that have landed, and never raised a ctime.
  void distrust_all();
  // Whether the kernel may take these attributes without refresh(), and read pages under them without asking.
  bool is_current(uint64_t inode, const file::Attributes& attributes) const;
  void note_notification(uint64_t inode);
  // Null: the file is not open.
  PageReaders* readers_of(uint64_t inode);

  // Returns the attributes for the reply, which must follow at once.
  Task<file::Attributes> refresh(uint64_t inode, Observation seen, Use use);
  // This mount's own changes, for which the kernel sets the size itself.
  void note_write(uint64_t inode, const Observation& seen, uint64_t end);
  void note_truncation(uint64_t inode, const Observation& seen);
  // Before a lock is set or released. The next holder must find what was written through a mapping.
  Task<void> prepare_lock_change(uint64_t inode, file::Lock lock);
  // Sends what was written through a mapping to these bytes. `last` is inclusive. False: the file has no pages.
  Task<bool> write_back(uint64_t inode, uint64_t first, uint64_t last);

 private:
  struct File {
    File(Loop& loop, const file::Attributes& attributes, Tick now)
        : turn(loop, 1), newest{attributes, now}, shown(attributes), pages_ctime(attributes.ctime) {}

    Semaphore turn;
    uint32_t handles = 0;
    Observation newest;      // `asked`: when they arrived
    file::Attributes shown;  // the size and permissions that the kernel has
    int64_t pages_ctime;
    bool awaits_drop = false;  // older pages may be left until the kernel has finished an open
    Tick disturbed = 0;        // the kernel may ignore replies to earlier requests
    Time quiet_until{};
    Time grows_until{};  // till then each read has to ask, so that its thread is known
    PageReaders readers;
    bool was_write_locked = false;
  };

  std::shared_ptr<File> find(uint64_t inode) const;
  void observe(File& file, const Observation& seen);
  static bool needs_reply(const File& file, Use use);
  Task<void> invalidate(uint64_t inode, File& file);

  Loop& loop_;
  Notifier& notifier_;
  Tick clock_ = 0;
  std::unordered_map<uint64_t, std::shared_ptr<File>> files_;
  std::unordered_map<uint64_t, int64_t> closed_;  // the ctimes of their pages
};

}  // namespace cairn::fuse
