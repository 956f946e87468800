#include "gateway/fuse/kernel_cache.h"

#include "base/log.h"
#include "gateway/fuse/calling_threads.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::fuse {
namespace {

constexpr double kTimeoutSeconds = static_cast<double>(KernelCache::kTimeout.ns) / 1e9;

bool removes_name(const file::Operation& operation) {
  return std::holds_alternative<file::op::Remove>(operation) || std::holds_alternative<file::op::Rename>(operation) ||
         std::holds_alternative<file::op::Exchange>(operation);
}

}  // namespace

void KernelCache::forget_expired() {
  const auto has_expired = [now = loop_.now()](Time since) { return since + kLifetime < now; };
  for (auto at = files_.begin(); at != files_.end();) {
    auto& [inode, file] = *at;
    std::erase_if(file.names, [&](const auto& name) { return has_expired(name.second); });
    std::erase_if(file.callers, [&](const auto& caller) { return has_expired(caller.second); });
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
  pages_.note_cached_attributes(inode);
  return kTimeoutSeconds;
}

double KernelCache::keep_name(const Name& name, uint64_t inode, pid_t caller) {
  touch(inode).callers[caller] = loop_.now();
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

void KernelCache::begin_request(uint64_t directory, const file::Operation& operation) {
  if (file::needs_id(operation)) locks_.begin(directory, operation);
  if (removes_name(operation)) ++removals_in_flight_;
}

void KernelCache::end_request(uint64_t directory, const file::Operation& operation, bool succeeded) {
  if (file::needs_id(operation)) locks_.end(directory, operation, loop_.now());
  if (removes_name(operation)) --removals_in_flight_;
  if (!succeeded) return;
  if (const auto* remove = std::get_if<file::op::Remove>(&operation)) take_name({directory, remove->name});
  if (const auto* rename = std::get_if<file::op::Rename>(&operation))
    note_rename({directory, rename->name}, {rename->to_directory.inode, rename->to_name}, false);
  if (const auto* swap = std::get_if<file::op::Exchange>(&operation))
    note_rename({directory, swap->name}, {swap->to_directory.inode, swap->to_name}, true);
}

void KernelCache::note_lookup(const Name& name, pid_t caller) {
  for (auto [at, end] = revalidations_.equal_range(name); at != end; ++at)
    at->second |= Notifier::is_own_thread(caller);
}

void KernelCache::note_rename(const Name& from, const Name& to, bool is_exchange) {
  // Both are taken first, because an outdated entry for `to` can name the file that moves.
  const std::optional<KeptName> moved = take_name(from);
  const std::optional<KeptName> replaced = take_name(to);
  if (moved) put_name(to, *moved);
  if (replaced && is_exchange) put_name(from, *replaced);
  const std::optional<uint64_t> other = directories_.take(to);
  if (const std::optional<uint64_t> directory = directories_.take(from)) directories_.set(to, *directory);
  if (other && is_exchange) directories_.set(from, *other);
}

// The kernel may have forgotten only one of the inode's lookups.
void KernelCache::forget_acl(uint64_t inode) {
  if (with_acl_.erase(inode) == 0) return;
  pages_.note_notification(inode);
  (void)notifier_.expire_attributes(inode);
}

// The kernel does not keep an ACL that is invalidated while it is being fetched.
void KernelCache::limit_acl_to_lease(uint64_t inode) {
  if (keeps_attributes(inode)) return;
  pages_.note_notification(inode);
  (void)notifier_.expire_attributes(inode);
}

void KernelCache::forget(uint64_t inode) {
  if (const auto found = files_.find(inode); found != files_.end()) found->second = {};
}

Task<void> KernelCache::move_directory(Name from, Name to, std::shared_ptr<Event> dropped,
                                       std::shared_ptr<Event> moved) {
  if (!dropped->is_set()) co_await drop_name(std::move(from), std::move(dropped));
  if (std::optional<std::string> path = directories_.path_of(to)) co_await notifier_.resolve(*std::move(path));
  moved->set();
}

Task<void> KernelCache::leave_old_name(uint64_t inode, Name name, pid_t caller) {
  std::shared_ptr<Event> awaited = directory_moved_;
  // The second try holds no lock on its way to the new parent.
  bool may_hold_lock = caller != retrying_thread_ || inode != new_parent_;
  if (const Name* old = directories_.find(inode); old != nullptr && old->first != name.first) {
    Name from = *old;
    const std::optional<SystemCall> call = co_await system_call_of(loop_, caller);
    // The move needs this lookup's reply, so this one waits only for the drop. With free locks the kernel needs none.
    awaited = std::make_shared<Event>(loop_);
    if (call && !call->is_rename() && !locks_.may_prevent_move(from.first, loop_.now())) awaited->set();
    may_hold_lock = !call || call->is_rename() || locks_.is_renaming(loop_.now());
    directory_moved_ = std::make_shared<Event>(loop_);
    new_parent_ = name.first;
    retrying_thread_ = caller;
    tasks_.spawn(&KernelCache::move_directory, this, std::move(from), std::move(name), awaited, directory_moved_);
  }
  if (!awaited || awaited->is_set() || Notifier::is_own_thread(caller)) co_return;
  // Briefly, if this lookup may hold the lock that the kernel needs.
  Deadline timeout(loop_, loop_.now() + (may_hold_lock ? milliseconds(50) : kTimeout));
  (void)co_await awaited->wait(timeout.token());
}

bool KernelCache::keeps_attributes(uint64_t inode) const {
  const auto found = files_.find(inode);
  return found != files_.end() && loop_.now() <= found->second.attributes_since + kLifetime;
}

// False: the kernel has no such inode, and may be about to make it from a reply.
bool KernelCache::expire_attributes(uint64_t inode) {
  const auto found = files_.find(inode);
  const Time since = found != files_.end() ? found->second.attributes_since : Time();
  // An ACL has no timeout.
  if (!keeps_attributes(inode) && !may_have_acl(inode)) return true;
  pages_.note_notification(inode);
  if (!notifier_.expire_attributes(inode) && loop_.now() < since + kWakeTime) return false;
  if (found != files_.end()) found->second.attributes_since = {};
  return true;
}

Task<void> KernelCache::release_attributes(uint64_t inode, bool is_recall, CancelToken cancel) {
  if (is_recall && files_.contains(inode))
    (void)co_await loop_.sleep_until(files_.at(inode).attributes_since + PageCache::kTimeToApply, cancel);
  (void)co_await poll_until(loop_, {milliseconds(1)}, Time::never(), cancel, [&] { return expire_attributes(inode); });
}

Task<void> KernelCache::drop_name(Name name, std::shared_ptr<Event> dropped) {
  co_await notifier_.drop_name(name.first, std::move(name.second));
  dropped->set();
}

Task<void> KernelCache::expire_name(Name name, std::shared_ptr<Event> expired) {
  co_await notifier_.expire_name(name.first, std::move(name.second));
  expired->set();
}

// The lease is gone, so the reply to the lookup has no timeout.
Task<void> KernelCache::revalidate_name(Name name, std::shared_ptr<Event> expired) {
  std::optional<std::string> path = directories_.path_of(name);
  if (!path) co_return;
  const auto entry = revalidations_.emplace(std::move(name), false);
  if (co_await notifier_.revalidate(*std::move(path)) && entry->second) expired->set();
  revalidations_.erase(entry);
}

// `file` is not used after the first suspension.
Task<void> KernelCache::release_name(const File& file, Name name, CancelToken timeout) {
  const auto notify = can_expire(file) ? &KernelCache::expire_name : &KernelCache::drop_name;
  // A thread that has yet to take its reply would set the timeout again.
  std::vector<pid_t> callers;
  for (const auto& [caller, since] : file.callers) {
    if (loop_.now() < since + kWakeTime) callers.push_back(caller);
  }
  co_await await_progress(loop_, std::move(callers), timeout);
  const auto released = std::make_shared<Event>(loop_);
  tasks_.spawn(notify, this, name, released);
  // The notification needs the directory's lock. A removal that holds it may be waiting for the mount that waits here.
  do {
    Deadline pause(loop_, loop_.now() + milliseconds(1), timeout);
    if (co_await released->wait(pause.token()) || timeout.cancelled()) co_return;
  } while (removals_in_flight_ == 0);
  tasks_.spawn(&KernelCache::revalidate_name, this, name, released);
  const Time began = loop_.now();
  if (!co_await released->wait(timeout) && loop_.now() > began + kTimeout)
    LOG(warn, "the recall of a name in directory inode {} had to wait for the kernel's timeout", name.first);
}

// Unless another client waits, the names time out.
Task<void> KernelCache::release_names(uint64_t inode, bool is_recall, CancelToken cancel) {
  const auto has_names = [&] { return files_.contains(inode) && !files_.at(inode).names.empty(); };
  if (!is_recall && has_names()) co_return (void) co_await loop_.sleep_until(last_kept_ + kLifetime, cancel);
  while (has_names() && !cancel.cancelled()) {
    const auto [name, since] = *files_.at(inode).names.begin();
    Deadline timeout(loop_, since + kLifetime, cancel);
    if (!timeout.token().cancelled()) co_await release_name(files_.at(inode), name, timeout.token());
    if (!files_.contains(inode)) break;
    std::map<Name, Time>& names = files_.at(inode).names;
    if (names.contains(name) && names.at(name) == since) names.erase(name);
  }
}

// The drop waits for this mount's own writes, which may be waiting for the mount that waits here.
Task<void> KernelCache::release_pages(uint64_t inode, CancelToken cancel) {
  const auto dropped = std::make_shared<Event>(loop_);
  tasks_.spawn(&PageCache::drop_pages, &pages_, inode, dropped);
  Deadline timeout(loop_, loop_.now() + kLifetime, cancel);
  while (!dropped->is_set() && !pages_.is_being_changed(inode) && !timeout.token().cancelled()) {
    Deadline pause(loop_, loop_.now() + milliseconds(1), timeout.token());
    (void)co_await dropped->wait(pause.token());
  }
}

Task<void> KernelCache::release(file::Lease lease, bool is_recall, CancelToken cancel) {
  if ((lease.kinds & file::kReadLease) != 0) {
    co_await release_attributes(lease.inode, is_recall, cancel);
    const bool is_own_change = !is_recall && lease.kinds == file::kReadLease;
    if (!is_own_change && pages_.note_lost_lease(lease.inode)) co_await release_pages(lease.inode, cancel);
  }
  if ((lease.kinds & file::kNameLease) != 0) co_await release_names(lease.inode, is_recall, cancel);
}

Task<void> KernelCache::release_all(CancelToken cancel) {
  pages_.distrust_all();
  std::vector<uint64_t> inodes;
  inodes.reserve(files_.size());
  for (const auto& [inode, file] : files_) {
    expire_attributes(inode);
    inodes.push_back(inode);
  }
  Deadline timeout(loop_, last_kept_ + kLifetime, cancel);
  for (const uint64_t inode : inodes) {
    if (timeout.token().cancelled()) break;
    co_await release_attributes(inode, false, timeout.token());
    // These names stay valid, so they must not be dropped.
    if (files_.contains(inode)) co_await release_names(inode, can_expire(files_.at(inode)), timeout.token());
  }
}

}  // namespace cairn::fuse
