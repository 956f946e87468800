#include "gateway/fuse/kernel_cache.h"

#include <algorithm>

#include "reactor/deadline.h"

namespace cairn::fuse {
namespace {

constexpr double kTimeoutSeconds = static_cast<double>(KernelCache::kTimeout.ns) / 1e9;

}  // namespace

void KernelCache::forget_expired() {
  const auto has_expired = [now = loop_.now()](Time since) { return since + kLifetime < now; };
  for (auto at = files_.begin(); at != files_.end();) {
    auto& [inode, file] = *at;
    std::erase_if(file.names, [&](const auto& name) { return has_expired(name.second); });
    at = file.names.empty() && has_expired(file.attributes_since) ? files_.erase(at) : std::next(at);
  }
  std::erase_if(inodes_, [this](const auto& entry) {
    return !files_.contains(entry.second) || !files_.at(entry.second).names.contains(entry.first);
  });
}

KernelCache::File& KernelCache::touch(uint64_t inode) {
  last_kept_ = loop_.now();
  if (next_sweep_ < last_kept_) {
    next_sweep_ = last_kept_ + kLifetime;
    forget_expired();
  }
  unsent_.push_back(inode);
  return files_[inode];
}

double KernelCache::keep_attributes(uint64_t inode) {
  touch(inode).attributes_since = loop_.now();
  if (PageReaders* readers = pages_.readers_of(inode)) readers->note_cached_attributes();
  return kTimeoutSeconds;
}

double KernelCache::keep_name(const Name& name, uint64_t inode) {
  touch(inode);
  put_name(name, {inode, loop_.now()});
  return kTimeoutSeconds;
}

// This process may have been stopped since the round began. The timeouts have then begun later than it has noted, and
// perhaps after the lease.
void KernelCache::note_sent() {
  if (unsent_.empty()) return;
  if (const Time now = SystemClock().now(); now > loop_.now() + milliseconds(50)) {
    last_kept_ = now;
    const bool may_be_outdated = now + kLifetime > loop_.now() + (file::kLeaseTerm - file::kRenewalWait * 3);
    for (const uint64_t inode : unsent_) {
      File& file = files_.at(inode);
      file.attributes_since = now;
      for (auto& [name, since] : file.names) since = now;
      tasks_.spawn(&KernelCache::release_attributes, this, inode, false, tasks_.token());
      if (may_be_outdated) tasks_.spawn(&KernelCache::release_names, this, inode, true, tasks_.token());
    }
  }
  unsent_.clear();
}

std::optional<KernelCache::KeptName> KernelCache::take_name(const Name& name) {
  const auto entry = inodes_.extract(name);
  if (entry.empty()) return std::nullopt;
  const auto kept = files_.at(entry.mapped()).names.extract(name);
  if (kept.empty()) return std::nullopt;
  return KeptName{entry.mapped(), kept.mapped()};
}

void KernelCache::put_name(const Name& name, KeptName kept) {
  files_.at(kept.inode).names[name] = kept.since;
  inodes_[name] = kept.inode;
}

void KernelCache::note_rename(const Name& from, const Name& to) {
  // Both are taken first, because an outdated entry for `to` can name the file that moves.
  const std::optional<KeptName> moved = take_name(from);
  const std::optional<KeptName> replaced = take_name(to);
  if (moved) put_name(to, *moved);
  if (replaced) put_name(from, *replaced);  // It may be an exchange.
  const std::optional<uint64_t> other = directories_.take(to);
  if (const std::optional<uint64_t> directory = directories_.take(from)) directories_.set(to, *directory);
  if (other) directories_.set(from, *other);
}

// The kernel may have forgotten only one of the inode's lookups.
void KernelCache::forget_acl(uint64_t inode) {
  if (with_acl_.erase(inode) == 0) return;
  pages_.note_notification(inode);
  (void)notifier_.expire_attributes(inode);
}

void KernelCache::forget(uint64_t inode) {
  if (const auto found = files_.find(inode); found != files_.end()) found->second = {};
}

Task<void> KernelCache::move_directory(Name from, Name to, std::shared_ptr<Event> dropped,
                                       std::shared_ptr<Event> moved) {
  co_await drop_name(std::move(from), std::move(dropped));
  if (std::optional<std::string> path = directories_.path_of(to)) co_await notifier_.resolve(*std::move(path));
  moved->set();
}

Task<void> KernelCache::leave_old_name(uint64_t inode, Name name, pid_t caller) {
  std::shared_ptr<Event> awaited = directory_moved_;
  if (const Name* old = directories_.find(inode); old != nullptr && old->first != name.first) {
    // The move needs this lookup's reply, so this one waits only for the drop.
    awaited = std::make_shared<Event>(loop_);
    directory_moved_ = std::make_shared<Event>(loop_);
    tasks_.spawn(&KernelCache::move_directory, this, *old, std::move(name), awaited, directory_moved_);
  }
  if (!awaited || awaited->is_set() || Notifier::is_own_thread(caller)) co_return;
  // Briefly, because this lookup may hold the lock that the kernel needs. Those of the second try wait again.
  Deadline timeout(loop_, loop_.now() + milliseconds(50));
  (void)co_await awaited->wait(timeout.token());
}

// False: the kernel has no such inode, and may be about to make it from a reply.
bool KernelCache::expire_attributes(uint64_t inode) {
  const auto found = files_.find(inode);
  if (found == files_.end()) return true;
  Time& since = found->second.attributes_since;
  if (since + kLifetime < loop_.now()) return true;
  pages_.note_notification(inode);
  if (!notifier_.expire_attributes(inode) && loop_.now() < since + kWakeTime) return false;
  since = {};
  return true;
}

Task<void> KernelCache::release_attributes(uint64_t inode, bool is_recall, CancelToken cancel) {
  if (is_recall && files_.contains(inode))
    (void)co_await loop_.sleep_until(files_.at(inode).attributes_since + PageCache::kTimeToApply, cancel);
  while (!expire_attributes(inode)) {
    if (!co_await loop_.sleep(milliseconds(1), cancel)) break;
  }
}

Task<void> KernelCache::drop_name(Name name, std::shared_ptr<Event> dropped) {
  co_await notifier_.drop_name(name.first, std::move(name.second));
  dropped->set();
}

// Dropping a name unmounts what is mounted on it, and fails getcwd() below it. So a name that stays valid times out.
Task<void> KernelCache::release_names(uint64_t inode, bool is_recall, CancelToken cancel) {
  while (files_.contains(inode) && !files_.at(inode).names.empty() && !cancel.cancelled()) {
    if (!is_recall) co_return (void) co_await loop_.sleep_until(last_kept_ + kLifetime, cancel);
    const auto [name, since] = *files_.at(inode).names.begin();
    // The kernel needs the directory's lock, and its holder may be waiting for this very recall.
    Deadline timeout(loop_, since + kLifetime, cancel);
    const auto dropped = std::make_shared<Event>(loop_);
    if (!timeout.token().cancelled()) tasks_.spawn(&KernelCache::drop_name, this, name, dropped);
    (void)co_await dropped->wait(timeout.token());
    if (!files_.contains(inode)) break;
    std::map<Name, Time>& names = files_.at(inode).names;
    if (names.contains(name) && names.at(name) == since) names.erase(name);
  }
}

Task<void> KernelCache::release(file::Lease lease, bool is_recall, CancelToken cancel) {
  if ((lease.kinds & file::kReadLease) != 0) co_await release_attributes(lease.inode, is_recall, cancel);
  if ((lease.kinds & file::kNameLease) != 0) co_await release_names(lease.inode, is_recall, cancel);
}

Task<void> KernelCache::release_all(CancelToken cancel) {
  pages_.distrust_all();
  for (const auto& [inode, file] : files_) expire_attributes(inode);
  (void)co_await loop_.sleep_until(last_kept_ + kLifetime, cancel);
}

}  // namespace cairn::fuse
