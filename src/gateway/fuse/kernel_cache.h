// KernelCache: the attributes and names that the kernel has been told to keep, and their recall.
//
// Invariant: the kernel's timeouts end before the lease does. So it stops using them even if this process can't run.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "file/leases/lease_holder.h"
#include "gateway/fuse/directory_locks.h"
#include "gateway/fuse/directory_names.h"
#include "gateway/fuse/handshake.h"
#include "gateway/fuse/page_cache.h"

namespace cairn::fuse {

class KernelCache final : public file::LeaseHolder::Listener {
 public:
  using Name = DirectoryNames::Name;
  static constexpr Duration kTimeout = seconds(1);
  // The kernel counts a timeout from when the process that has asked runs again.
  static constexpr Duration kWakeTime = milliseconds(500);
  static constexpr Duration kLifetime = kTimeout + kWakeTime;

  KernelCache(Loop& loop, Notifier& notifier, PageCache& pages, const Handshake& handshake)
      : loop_(loop), notifier_(notifier), pages_(pages), handshake_(handshake), tasks_(loop) {}

  // For a reply that is sent at once, and followed by note_sent(). They return the timeout in seconds.
  double keep_attributes(uint64_t inode);
  double keep_name(const Name& name, uint64_t inode, pid_t caller);
  void note_sent();
  // Around each request that may change the directory.
  void begin_request(uint64_t directory, const file::Operation& operation);
  void end_request(uint64_t directory, const file::Operation& operation, bool succeeded);
  void note_lookup(const Name& name, pid_t caller);
  // The kernel keeps an ACL, or its absence, until it asks for the attributes. A lookup of a new name renews those
  // and not the ACL, so its reply must have no timeout for them.
  void note_acl(uint64_t inode) { with_acl_.insert(inode); }
  bool may_have_acl(uint64_t inode) const { return with_acl_.contains(inode); }
  void forget_acl(uint64_t inode);
  // Before a reply with an ACL. Linux 6.1 serves getxattr from its copy without asking for the attributes, so it may
  // keep one only while their lease covers it.
  void limit_acl_to_lease(uint64_t inode);
  // The kernel has evicted the inode, so a recall has nothing to wait for.
  void forget(uint64_t inode);
  DirectoryNames& directories() { return directories_; }
  // Before a lookup's reply shows a directory.
  Task<void> leave_old_name(uint64_t inode, Name name, pid_t caller);

  Task<void> release(file::Lease lease, bool is_recall, CancelToken cancel) override;
  Task<void> release_all(CancelToken cancel) override;
  Task<void> close() { return tasks_.close(); }

 private:
  struct File {
    Time attributes_since{};
    std::map<Name, Time> names;     // since when
    std::map<pid_t, Time> callers;  // that were given its names
  };
  struct KeptName {
    uint64_t inode = 0;
    Time since{};
  };

  File& touch(uint64_t inode);
  std::optional<KeptName> take_name(const Name& name);
  void put_name(const Name& name, KeptName kept);
  // The kernel moves a name with its timeout.
  void note_rename(const Name& from, const Name& to, bool is_exchange);
  void forget_expired();
  bool keeps_attributes(uint64_t inode) const;
  bool expire_attributes(uint64_t inode);
  Task<void> release_attributes(uint64_t inode, bool is_recall, CancelToken cancel);
  Task<void> release_pages(uint64_t inode, CancelToken cancel);
  Task<void> release_names(uint64_t inode, bool is_recall, CancelToken cancel);
  bool can_expire(const File& file) const { return handshake_.can_expire_names() && !file.callers.contains(0); }
  Task<void> release_name(const File& file, Name name, CancelToken timeout);
  Task<void> expire_name(Name name, std::shared_ptr<Event> expired);
  Task<void> revalidate_name(Name name, std::shared_ptr<Event> expired);
  Task<void> drop_name(Name name, std::shared_ptr<Event> dropped);
  Task<void> move_directory(Name from, Name to, std::shared_ptr<Event> dropped, std::shared_ptr<Event> moved);

  Loop& loop_;
  Notifier& notifier_;
  PageCache& pages_;
  const Handshake& handshake_;
  std::unordered_map<uint64_t, File> files_;
  std::map<Name, uint64_t> inodes_;
  DirectoryNames directories_;
  std::unordered_set<uint64_t> with_acl_;
  std::shared_ptr<Event> directory_moved_;
  uint64_t new_parent_ = 0;    // of the directory that is being moved
  pid_t retrying_thread_ = 0;  // whose second try needs that move
  uint32_t removals_in_flight_ = 0;
  DirectoryLocks locks_;
  std::multimap<Name, bool> revalidations_;  // whether the lookup has come
  std::vector<uint64_t> unsent_;
  Time last_kept_{};
  Time next_sweep_{};
  Scope tasks_;
};

}  // namespace cairn::fuse
