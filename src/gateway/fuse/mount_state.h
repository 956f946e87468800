// MountState: what the handlers of one mount share: its session, its caches and the scope of its requests. It also
// makes the replies that hand attributes or names to the kernel, because the caches must know of each.
#pragma once

#include <sys/stat.h>

#include <cstdint>

#include "base/boot_clock.h"
#include "file/cache/caching_client.h"
#include "gateway/fuse/kernel_cache.h"
#include "gateway/fuse/known_inodes.h"
#include "gateway/fuse/late_writes.h"
#include "gateway/fuse/libfuse.h"
#include "gateway/fuse/lock_owners.h"
#include "gateway/fuse/page_cache.h"
#include "gateway/fuse/retrying_threads.h"
#include "gateway/fuse/unbuffered_writes.h"
#include "reactor/scope.h"

namespace cairn::fuse {

inline pid_t thread_of(fuse_req_t request) { return ::fuse_req_ctx(request)->pid; }
mode_t mode_of(file::FileType type);

// What the kernel expects when an operation has succeeded.
enum class Answer : uint8_t { nothing, attributes, attributes_for_read, entry, link_target, usage };

struct MountState {
  MountState(mem::Pool& payload_pool, file::FileClient& file_client, Notifier& notifier, Id128 id, bool is_smb,
             bool writes_back);

  Task<Result<void>> begin();
  // Fails the requests in flight, and ends the session.
  Task<void> end();

  file::Node node_of(fuse_ino_t id) const { return inodes.node_of(id); }
  file::Request request_for(fuse_req_t request, fuse_ino_t id, file::Operation operation) const;
  // Makes the request depend on the locks that this mount holds on the file. False: the handle has lost its locks.
  bool rely_on_locks(file::Request& request, fuse_ino_t id, uint64_t handle) const;
  // For what no process waits for.
  client::CallContext context();
  // Handles a request that is one operation of the file system.
  Task<void> call(fuse_req_t request, fuse_ino_t id, file::Operation operation, Answer kind);

  // Before the kernel gets the reply. May replace its attributes with newer ones.
  Task<void> refresh(file::Reply& reply, PageCache::Tick asked, PageCache::Use use);
  // The kernel takes the attributes in the reply to a change even after a notification, so it must not keep those.
  void answer(fuse_req_t request, const file::Reply& reply, Answer kind, bool is_change,
              const KernelCache::Name& name = {});
  void fail(fuse_req_t request, file::Status status);
  fuse_entry_param entry_of(fuse_req_t request, file::Node node, const file::Attributes& attributes, bool is_change,
                            const KernelCache::Name& name);
  bool may_keep(file::Node node, const file::Attributes& attributes) const;
  void forget(fuse_ino_t id, uint64_t lookups);

  mem::Pool& pool;
  file::FileClient& files;
  const Id128 file_system;
  const bool smb;
  const bool write_back;
  file::Session session;
  // All of Samba's requests depend on its first session, since its share modes and leases may have ended with that.
  const Id128 smb_session;
  Handshake handshake;
  PageCache cache;
  KernelCache kernel;
  BootClock lease_clock;
  SystemWallClock wall_clock;
  file::CachingClient client;
  KnownInodes inodes;
  LateWrites late_writes;
  Scope requests;
  UnbufferedWrites unbuffered{files.loop(), pool, client, cache, requests};
  RetryingThreads retrying{files.loop()};
  LockOwners lock_owners;
  // What may be buffered until the next look at the free space.
  int64_t bufferable_bytes = smb ? 0 : INT64_MAX;

 private:
  void on_expiry();
  // Gets the leases of open files back, and brings their pages and sizes up to date. read() asks the mount first. A
  // mapping doesn't, and from Linux 6.5 on neither do splice() and sendfile().
  Task<void> watch_pages();
  // Samba can't report a failed fsync(), so near a full quota or pool the write itself must fail.
  Task<void> watch_free_space();
};

}  // namespace cairn::fuse
