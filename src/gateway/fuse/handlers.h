// Handlers: turns the kernel's requests into operations of the file system, and replies to each when it has ended.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/boot_clock.h"
#include "file/cache/caching_client.h"
#include "gateway/fuse/appends.h"
#include "gateway/fuse/kernel_cache.h"
#include "gateway/fuse/known_inodes.h"
#include "gateway/fuse/late_writes.h"
#include "gateway/fuse/libfuse.h"
#include "gateway/fuse/lock_order.h"
#include "gateway/fuse/lock_owners.h"
#include "gateway/fuse/page_cache.h"
#include "gateway/fuse/request_wait.h"
#include "gateway/fuse/retrying_threads.h"
#include "gateway/fuse/unbuffered_writes.h"
#include "reactor/scope.h"

namespace cairn::fuse {

// Set in a handle that PageCache counts. One that bypasses the cache for reads and writes may still be mapped.
inline constexpr uint64_t kPagedHandle = uint64_t{1} << 62;
// Set in a handle that bypasses the page cache.
inline constexpr uint64_t kDirectHandle = uint64_t{1} << 63;

inline pid_t thread_of(fuse_req_t request) { return ::fuse_req_ctx(request)->pid; }
inline bool appends(const fuse_file_info& info) { return (info.flags & O_APPEND) != 0 && info.writepage == 0; }

class Handlers {
 public:
  Handlers(mem::Pool& pool, file::FileClient& files, Notifier& notifier, Id128 file_system, bool smb, bool write_back);

  // Their user data is a Handlers.
  static fuse_lowlevel_ops operations();

  Handshake& handshake() { return handshake_; }
  BackgroundRequests& background() { return cache_.background(); }
  LateWrites& late_writes() { return late_writes_; }

  Task<Result<void>> begin();
  // Cancelled if the mount must end.
  CancelToken ended() { return requests_.token(); }
  // Requests fail from now on.
  void cancel() { requests_.cancel(); }
  // Fails the requests in flight, and ends the session.
  Task<void> end();
  file::CachingClient& caching_client() { return client_; }

 private:
  // What the kernel expects when an operation has succeeded.
  enum class Answer : uint8_t { nothing, attributes, attributes_for_read, entry, link_target, usage };
  // What a lock does about a conflict.
  struct LockMode {
    bool waits = false;
    bool drops_old = false;  // as flock() does, or two upgrades would wait for each other
  };

  // operations.cc
  static Handlers& of(fuse_req_t request) { return *static_cast<Handlers*>(::fuse_req_userdata(request)); }
  template <typename Method, typename... Arguments>
  static void start(fuse_req_t request, Method method, Arguments... arguments) {
    of(request).requests_.spawn(method, &of(request), request, std::move(arguments)...);
  }
  static void add_name_operations(fuse_lowlevel_ops& table);
  static void add_attribute_operations(fuse_lowlevel_ops& table);
  static void add_data_operations(fuse_lowlevel_ops& table);

  // handlers.cc
  void on_expiry();
  file::Node node_of(fuse_ino_t id) const { return inodes_.node_of(id); }
  file::Request request_for(fuse_req_t request, fuse_ino_t id, file::Operation operation) const;
  // For what no process waits for.
  client::CallContext context();
  // Before the kernel gets the reply. May replace its attributes with newer ones.
  Task<void> refresh(file::Reply& reply, PageCache::Tick asked, PageCache::Use use);
  // The kernel takes the attributes in the reply to a change even after a notification, so it must not keep those.
  void answer(fuse_req_t request, const file::Reply& reply, Answer kind, bool is_change,
              const KernelCache::Name& name = {});
  fuse_entry_param entry_of(fuse_req_t request, file::Node node, const file::Attributes& attributes, bool is_change,
                            const KernelCache::Name& name);
  bool may_keep(file::Node node, const file::Attributes& attributes) const;
  void forget(fuse_ino_t id, uint64_t lookups);
  static void fail(fuse_req_t request, file::Status status);
  Task<void> call(fuse_req_t request, fuse_ino_t id, file::Operation operation, Answer kind);
  Task<void> get_attributes(fuse_req_t request, fuse_ino_t id);
  static void answer_xattr(fuse_req_t request, std::string_view value, size_t room);
  Task<void> get_xattr(fuse_req_t request, fuse_ino_t id, file::Operation operation, size_t room);
  Task<void> list(fuse_req_t request, fuse_ino_t id, size_t room, uint64_t cookie, bool plus);

  // ranges.cc
  struct Position {
    fuse_ino_t id = 0;
    uint64_t handle = 0;
    uint64_t offset = 0;
  };
  static void add_range_operations(fuse_lowlevel_ops& table);
  Task<file::Reply> find_data_or_hole(file::Request wanted, uint64_t offset, bool hole, client::CallContext call);
  Task<void> seek(fuse_req_t request, Position from, bool hole);
  Task<void> allocate(fuse_req_t request, Position from, uint64_t length, int mode);
  Task<file::Reply> copy_by_reading(file::Request wanted, file::FileClient::CloneRange range, client::CallContext call);
  Task<void> copy_range(fuse_req_t request, Position from, Position to, uint64_t length);
  // Before a reply that makes the kernel raise the file's size to `end`.
  Task<void> note_growth(file::Reply& reply, PageCache::Tick asked, uint64_t end);

  // acls.cc
  Task<void> set_acl(fuse_req_t request, fuse_ino_t id, file::op::SetXattr change);
  // Samba's module nfs4acl_xattr reads and sets them as one attribute.
  bool is_windows_acl(std::string_view xattr) const { return smb_ && xattr == "system.nfs4_acl"; }
  Task<void> get_windows_acl(fuse_req_t request, fuse_ino_t id, size_t room);
  Task<void> set_windows_acl(fuse_req_t request, fuse_ino_t id, std::string value);

  // lookups.cc
  Task<void> close_later(file::Node node);
  Task<file::Reply> find(fuse_req_t request, fuse_ino_t parent, std::string name, client::CallContext call);
  Task<file::Reply> find_version(fuse_req_t request, fuse_ino_t parent, std::string name, client::CallContext call);
  // Fills the pages behind the end of the directory of snapshots with their second names.
  Task<file::Status> list_versions(fuse_req_t request, uint64_t cookie, file::Reply& page, client::CallContext call);
  Task<void> lookup(fuse_req_t request, fuse_ino_t parent, std::string name);
  Task<file::Reply> open_existing(fuse_req_t request, fuse_ino_t parent, std::string name, int flags,
                                  client::CallContext call);

  // open_files.cc
  Task<void> open(fuse_req_t request, fuse_ino_t id, file::Operation operation, fuse_file_info info);
  // Makes the request depend on the locks that this mount holds on the file. False: the handle has lost its locks.
  bool rely_on_locks(file::Request& request, fuse_ino_t id, uint64_t handle) const;
  // Whether the handle bypasses pages that may be mapped, and the kernel doesn't write them back first.
  bool misses_pages(fuse_ino_t id, uint64_t handle) const;
  Task<void> truncate(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::AttributeChanges changes);
  Task<void> read(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset, uint32_t size);
  Task<void> write(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset, std::string_view borrowed);
  Task<file::Status> store(fuse_req_t request, fuse_ino_t id, fuse_file_info info, uint64_t offset,
                           std::string_view borrowed);
  Task<void> sync(fuse_req_t request, fuse_ino_t id, uint64_t handle);
  Task<void> test_lock(fuse_req_t request, fuse_ino_t id, file::Lock lock);
  Task<void> set_lock(fuse_req_t request, fuse_ino_t id, uint64_t handle, file::Lock lock, LockMode mode);
  Task<file::Reply> request_lock(fuse_ino_t id, uint64_t handle, file::Lock lock, client::CallContext call);
  // With a handle, it unlocks only if the owner took its latest lock through that.
  Task<void> unlock_all(LockOwner owner, std::optional<uint64_t> handle = std::nullopt);
  Task<void> flush(fuse_req_t request, LockOwner owner, uint64_t handle);
  Task<void> release(fuse_req_t request, fuse_ino_t id, uint64_t handle);

  mem::Pool& pool_;
  file::FileClient& files_;
  const Id128 file_system_;
  const bool smb_;
  const bool write_back_;
  file::Session session_;
  // All of Samba's requests depend on its first session, since its share modes and leases may have ended with that.
  const Id128 smb_session_;
  Handshake handshake_;
  PageCache cache_;
  KernelCache kernel_;
  BootClock lease_clock_;
  SystemWallClock wall_clock_;
  file::CachingClient client_;
  KnownInodes inodes_;
  LateWrites late_writes_;
  Appends appends_;
  LockOrder lock_order_{files_.loop()};
  Scope requests_;
  UnbufferedWrites unbuffered_{files_.loop(), pool_, client_, cache_, requests_};
  RetryingThreads retrying_{files_.loop()};
  uint64_t last_handle_ = 0;
  LockOwners lock_owners_;
};

}  // namespace cairn::fuse
