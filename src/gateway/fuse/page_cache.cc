#include "gateway/fuse/page_cache.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::fuse {
namespace {

constexpr Duration kGrowingTime = seconds(1);
constexpr Duration kReadTime = milliseconds(1500);
// Each check of a file that others keep changing costs them a recall.
constexpr Duration kIdleCheckInterval = seconds(1);
constexpr Duration kPageWritePollInterval = microseconds(200);

auto permissions_of(auto& attributes) { return std::tie(attributes.mode, attributes.uid, attributes.gid); }

}  // namespace

std::shared_ptr<PageCache::File> PageCache::find(uint64_t inode) const {
  const auto found = files_.find(inode);
  return found == files_.end() ? nullptr : found->second;
}

bool PageCache::open(file::Node node, const file::Attributes& attributes, bool are_leased, bool reads_pages) {
  const uint64_t inode = node.file_id();
  std::shared_ptr<File>& file = files_[inode];
  if (!file) {
    file = std::make_shared<File>(loop_, attributes, tick());
    const auto closed = closed_.extract(inode);
    file->awaits_drop = closed.empty() || closed.mapped() != attributes.ctime;
  }
  ++file->handles;
  file->is_in_snapshot = node.snapshot != 0;
  file->is_read |= reads_pages;
  if (!are_leased) watch(inode, *file);
  return are_leased && !file->awaits_drop && file->pages_ctime == attributes.ctime;
}

void PageCache::close(uint64_t inode, bool was_opened) {
  const auto found = files_.find(inode);
  ASSERT(found != files_.end());
  File& file = *found->second;
  if (was_opened) file.awaits_drop = false;
  if (--file.handles > 0) return;
  if (!file.awaits_drop && file.pages_ctime != 0) closed_[inode] = file.pages_ctime;
  watched_.erase(inode);
  files_.erase(found);
}

void PageCache::distrust_all() {
  closed_.clear();
  for (const auto& [inode, file] : files_) {
    file->pages_ctime = 0;
    watch(inode, *file);
  }
}

void PageCache::watch(uint64_t inode, File& file) {
  file.cached_until = {};
  if (!file.is_in_snapshot && watched_.insert(inode).second) file.next_check = loop_.now() + kIdleCheckInterval;
}

void PageCache::note_cached_attributes(uint64_t inode) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return;
  file->readers.note_cached_attributes();
  file->cached_until = loop_.now() + kReadTime;
}

bool PageCache::note_fill(uint64_t inode) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return false;
  file->is_read = file->has_pages = true;
  if (!watched_.contains(inode) || loop_.now() < std::max(file->checked_until, file->cached_until)) return false;
  file->is_read_unchecked = true;
  return true;
}

bool PageCache::is_read(uint64_t inode) const {
  const std::shared_ptr<File> file = find(inode);
  return file && file->is_read;
}

bool PageCache::note_lost_lease(uint64_t inode) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return false;
  watch(inode, *file);
  return file->is_read && (file->has_pages || file->turn.available() == 0);
}

Task<void> PageCache::drop_pages(uint64_t inode, std::shared_ptr<Event> dropped) {
  if (const std::shared_ptr<File> file = find(inode)) {
    (void)co_await file->turn.take();
    const Turn turn(file->turn);
    if (loop_.now() < file->quiet_until) (void)co_await loop_.sleep_until(file->quiet_until);
    if (std::exchange(file->has_pages, false)) {
      co_await notifier_.invalidate(inode);
      file->disturbed = tick();
    }
  }
  dropped->set();
}

std::vector<uint64_t> PageCache::due_for_check() {
  std::vector<uint64_t> due;
  for (const uint64_t inode : watched_) {
    File& file = *files_.at(inode);
    // A file that nobody reads needs its size too: the kernel takes the offset of RWF_APPEND from it.
    if (!file.is_read_unchecked && loop_.now() < file.next_check) continue;
    file.next_check = loop_.now() + kIdleCheckInterval;
    due.push_back(inode);
  }
  return due;
}

Task<void> PageCache::check(uint64_t inode, Observation seen, bool is_leased) {
  const std::shared_ptr<File> file = find(inode);
  if (!file || is_being_changed(inode)) co_return;
  observe(*file, seen);
  // A notification could void a reply with a smaller size or new permissions. Under the lease no such change can come.
  if (!file->is_read_unchecked && (!is_leased || needs_reply(*file, Use::attributes))) co_return;
  if (is_leased) watched_.erase(inode);
  (void)co_await refresh(inode, seen, Use::pages);
}

bool PageCache::is_current(uint64_t inode, const file::Attributes& attributes) const {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return true;
  return file->pages_ctime == attributes.ctime && file->shown.size == attributes.size &&
         file->grows_until < loop_.now();
}

PageReaders* PageCache::readers_of(uint64_t inode) {
  const std::shared_ptr<File> file = find(inode);
  return file ? &file->readers : nullptr;
}

void PageCache::note_notification(uint64_t inode) {
  if (const std::shared_ptr<File> file = find(inode)) file->disturbed = tick();
}

// Replies overtake each other. The ctime alone can't order them, because a recovery may take it back.
void PageCache::observe(File& file, const Observation& seen) {
  if (seen.asked > file.newest.asked || seen.attributes.ctime > file.newest.attributes.ctime)
    file.newest = {seen.attributes, tick()};
}

// Only a reply can lower the size or change the permissions.
bool PageCache::needs_reply(const File& file, Use use) {
  const file::Attributes& now = file.newest.attributes;
  if (use == Use::pages) return false;
  return now.size < file.shown.size || (use == Use::attributes && permissions_of(now) != permissions_of(file.shown));
}

Task<file::Attributes> PageCache::refresh(uint64_t inode, Observation seen, Use use) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) co_return seen.attributes;
  if (use == Use::read) {
    file->is_read_unchecked = false;
    file->checked_until = loop_.now() + kReadTime;
    file->next_check = loop_.now() + kIdleCheckInterval;
  }
  observe(*file, seen);
  (void)co_await file->turn.take();
  const Turn turn(file->turn);
  const file::Attributes now = file->newest.attributes;
  if (needs_reply(*file, use)) {
    if (seen.asked > file->disturbed) file->shown = now;
    file->quiet_until = loop_.now() + kTimeToApply;
    co_return now;
  }
  // sendfile() may follow an fstat().
  const bool needs_pages = use != Use::attributes || (file->is_read && file->has_pages && watched_.contains(inode));
  if (now.size > file->shown.size || (needs_pages && now.ctime != file->pages_ctime)) co_await invalidate(inode, *file);
  file->disturbed = tick();
  co_return now;
}

Task<void> PageCache::refresh_for_appender(file::Node node, Observation seen) {
  const uint64_t inode = node.file_id();
  // Counted only for now: otherwise one past reader of a log would make all later appends drop pages.
  (void)open(node, seen.attributes, true, false);
  find(inode)->pages_ctime = 0;  // The kernel's size is unknown.
  (void)co_await refresh(inode, seen, Use::pages);
  close(inode, false);
}

Task<void> PageCache::invalidate(uint64_t inode, File& file) {
  const file::Attributes now = file.newest.attributes;
  if (loop_.now() < file.quiet_until) (void)co_await loop_.sleep_until(file.quiet_until);
  file.has_pages = false;
  co_await notifier_.invalidate(inode);
  if (now.size > file.shown.size) {
    file.grows_until = loop_.now() + kGrowingTime;
    co_await await_progress(loop_, file.readers.take());
  }
  file.pages_ctime = now.ctime;
  // This mount may have truncated the file meanwhile.
  const uint64_t size = std::min(now.size, file.newest.attributes.size);
  if (size > 0) co_await notifier_.extend(inode, size);
  file.shown.size = std::max(file.shown.size, size);
}

void PageCache::note_write(uint64_t inode, const Observation& seen, uint64_t end) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return;
  observe(*file, seen);
  file->pages_ctime = 0;  // A buffered write may yet fail, and leave the ctime as it is.
  file->has_pages = true;
  file->shown.size = std::max(file->shown.size, end);
  file->disturbed = tick();
}

void PageCache::note_truncation(uint64_t inode, const Observation& seen) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) return;
  observe(*file, seen);
  file->shown = seen.attributes;
  file->disturbed = tick();
}

Task<void> PageCache::prepare_unlock(uint64_t inode, file::Lock lock, CancelToken cancel) {
  if (co_await write_back(inode, lock.first, lock.last)) co_await await_page_writes(inode, cancel);
}

Task<void> PageCache::await_page_writes(uint64_t inode, CancelToken cancel) {
  const uint64_t began = background_.received();
  if (!background_.have_pages_arrived(began, notifier_.has_unread_requests())) {
    const uint64_t bound = background_.page_write_bound(notifier_.queue_length());
    (void)co_await poll_until(loop_, {kPageWritePollInterval}, Time::never(), cancel, [&] {
      return notifier_.is_stopped() || background_.have_pages_arrived(began, notifier_.has_unread_requests(), bound);
    });
  }
  const uint64_t arrived = background_.received();
  const auto is_done = [&] { return notifier_.is_stopped() || !background_.is_writing_pages(inode, arrived); };
  if (!is_done()) (void)co_await poll_until(loop_, {kPageWritePollInterval}, Time::never(), cancel, is_done);
}

Task<bool> PageCache::write_back(uint64_t inode, uint64_t first, uint64_t last) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) co_return false;
  (void)co_await file->turn.take();
  const Turn turn(file->turn);
  co_await notifier_.invalidate(inode, first, last);
  file->disturbed = tick();
  co_return true;
}

}  // namespace cairn::fuse
