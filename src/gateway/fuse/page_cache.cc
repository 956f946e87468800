#include "gateway/fuse/page_cache.h"

#include <algorithm>
#include <tuple>

#include "base/assert.h"
#include "reactor/turn.h"

namespace cairn::fuse {
namespace {

constexpr Duration kGrowingTime = seconds(1);

auto permissions_of(auto& attributes) { return std::tie(attributes.mode, attributes.uid, attributes.gid); }

}  // namespace

std::shared_ptr<PageCache::File> PageCache::find(uint64_t inode) const {
  const auto found = files_.find(inode);
  return found == files_.end() ? nullptr : found->second;
}

bool PageCache::open(uint64_t inode, const file::Attributes& attributes, bool are_leased) {
  std::shared_ptr<File>& file = files_[inode];
  if (!file) {
    file = std::make_shared<File>(loop_, attributes, tick());
    const auto closed = closed_.extract(inode);
    file->awaits_drop = closed.empty() || closed.mapped() != attributes.ctime;
  }
  ++file->handles;
  return are_leased && !file->awaits_drop && file->pages_ctime == attributes.ctime;
}

void PageCache::close(uint64_t inode, bool was_opened) {
  const auto found = files_.find(inode);
  ASSERT(found != files_.end());
  File& file = *found->second;
  if (was_opened) file.awaits_drop = false;
  if (--file.handles > 0) return;
  if (!file.awaits_drop && file.pages_ctime != 0) closed_[inode] = file.pages_ctime;
  files_.erase(found);
}

void PageCache::distrust_all() {
  closed_.clear();
  for (const auto& [inode, file] : files_) file->pages_ctime = 0;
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
  observe(*file, seen);
  (void)co_await file->turn.take();
  const Turn turn(file->turn);
  const file::Attributes now = file->newest.attributes;
  if (needs_reply(*file, use)) {
    if (seen.asked > file->disturbed) file->shown = now;
    file->quiet_until = loop_.now() + kTimeToApply;
    co_return now;
  }
  if (now.size > file->shown.size || (use != Use::attributes && now.ctime != file->pages_ctime))
    co_await invalidate(inode, *file);
  file->disturbed = tick();
  co_return now;
}

Task<void> PageCache::invalidate(uint64_t inode, File& file) {
  const file::Attributes now = file.newest.attributes;
  if (loop_.now() < file.quiet_until) (void)co_await loop_.sleep_until(file.quiet_until);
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

Task<void> PageCache::prepare_lock_change(uint64_t inode, file::Lock lock) {
  const std::shared_ptr<File> file = find(inode);
  if (!file) co_return;
  file->was_write_locked |= lock.kind == file::Lock::Kind::exclusive;
  if (!file->was_write_locked || lock.kind == file::Lock::Kind::exclusive) co_return;
  (void)co_await file->turn.take();
  const Turn turn(file->turn);
  co_await notifier_.invalidate(inode, lock.first, lock.last);
  file->disturbed = tick();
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
