// PageCache: keeps the kernel's pages of open files current. docs/design/files.md has the kernel's rules.
//
// Invariants:
// - A read or a lock goes on only when no page is older than the ctime that the leader has given for it.
// - The kernel learns of a larger size only after the old last page is gone, and its readers have moved on.
// - An open file whose pages no lease has covered all the time is watched, until check() finds it leased.
// - No request waits here while the kernel holds a page lock for it, or holds back write-back.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "file/types.h"
#include "gateway/fuse/background_requests.h"
#include "gateway/fuse/notifier.h"
#include "gateway/fuse/page_readers.h"
#include "reactor/cancel.h"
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
  // For each handle that may use the cache. False: the kernel has to drop the pages when it opens the file.
  // `reads_pages`: it does so without a mapping too.
  bool open(file::Node node, const file::Attributes& attributes, bool are_leased, bool reads_pages);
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

  void note_cached_attributes(uint64_t inode);
  // Before pages are filled. True: the reader has not asked for the attributes, and no lease may cover the pages.
  bool note_fill(uint64_t inode);
  bool is_read(uint64_t inode) const;

  // True: drop_pages() has to end before another client changes the file.
  bool note_lost_lease(uint64_t inode);
  Task<void> drop_pages(uint64_t inode, std::shared_ptr<Event> dropped);
  // Around a change during which the kernel may hold a page lock, or hold back write-back.
  void begin_change(uint64_t inode) { changes_.insert(inode); }
  void end_change(uint64_t inode) { changes_.erase(changes_.find(inode)); }
  bool is_being_changed(uint64_t inode) const { return changes_.contains(inode); }
  // For watch_pages().
  std::vector<uint64_t> due_for_check();
  Task<void> check(uint64_t inode, Observation seen, bool is_leased);

  // Returns the attributes for the reply, which must follow at once.
  Task<file::Attributes> refresh(uint64_t inode, Observation seen, Use use);
  // refresh() for a handle that open() has not counted. The kernel derives the offset after an append from its size.
  Task<void> refresh_for_appender(file::Node node, Observation seen);
  // This mount's own changes, for which the kernel sets the size itself.
  void note_write(uint64_t inode, const Observation& seen, uint64_t end);
  void note_truncation(uint64_t inode, const Observation& seen);
  // Before a write lock is released or downgraded. The next holder must find what was written through a mapping.
  Task<void> prepare_unlock(uint64_t inode, file::Lock lock, CancelToken cancel);
  // Sends what was written through a mapping to these bytes. `last` is inclusive. False: the file has no pages.
  Task<bool> write_back(uint64_t inode, uint64_t first, uint64_t last);
  // Waits for the pages that munmap() or the kernel's flusher has sent. Not for READ, WRITE or RELEASE, behind which
  // they may be queued. After a cancellation they may still be in flight, so the caller must fail its request.
  Task<void> await_page_writes(uint64_t inode, CancelToken cancel);
  BackgroundRequests& background() { return background_; }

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
    bool is_in_snapshot = false;
    bool is_read = false;            // through the cache
    bool has_pages = true;           // may have
    bool is_read_unchecked = false;  // by splice() or through a mapping
    Time checked_until{};            // fills till then are taken for those of a read() that has asked
    Time cached_until{};             // the same for one that needn't ask
    Time next_check{};
  };

  std::shared_ptr<File> find(uint64_t inode) const;
  void observe(File& file, const Observation& seen);
  void watch(uint64_t inode, File& file);
  static bool needs_reply(const File& file, Use use);
  Task<void> invalidate(uint64_t inode, File& file);

  Loop& loop_;
  Notifier& notifier_;
  BackgroundRequests background_;
  Tick clock_ = 0;
  std::unordered_map<uint64_t, std::shared_ptr<File>> files_;
  std::unordered_map<uint64_t, int64_t> closed_;  // the ctimes of their pages
  std::set<uint64_t> watched_;
  std::multiset<uint64_t> changes_;
};

}  // namespace cairn::fuse
