// UnbufferedWrites: stores the writes that bypass the write buffer, and guards the kernel's rollback of a failed one.
//
// The kernel holds no lock while an asynchronous direct write is in flight, so later changes have to wait for it here.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "file/cache/caching_client.h"
#include "gateway/fuse/page_cache.h"
#include "reactor/scope.h"

namespace cairn::fuse {

class UnbufferedWrites {
 public:
  struct Target {
    uint64_t handle = 0;  // 0 unless a program's write() waits for the result
    uint64_t offset = 0;  // for an append, only the kernel's guess
    bool appends = false;
    bool drops_privileges = false;
    bool may_roll_back = false;  // O_DIRECT, or an append that bypasses the page cache
  };

  UnbufferedWrites(Loop& loop, mem::Pool& pool, file::CachingClient& client, PageCache& pages, Scope& requests)
      : loop_(loop), pool_(pool), client_(client), pages_(pages), requests_(requests) {}

  void open(file::Descriptor descriptor, int flags);
  void close(file::Descriptor descriptor);

  // Copies `borrowed` before it first suspends. It waits for earlier writes to the same bytes.
  Task<file::Reply> write(file::Request wanted, Target target, std::string_view borrowed, client::CallContext call);
  bool is_writing(uint64_t inode, uint64_t offset, uint64_t length) const {
    return has_earlier({next_number_, inode, offset, offset + length});
  }
  // Waits for the file's writes that have arrived, and stores its buffered ones.
  Task<file::Status> flush_arrived(file::Node node, client::CallContext call);
  // The same, including direct writes in the kernel's queue. Not for READ, WRITE or RELEASE, which hold that queue up.
  Task<file::Status> flush(file::Node node, client::CallContext call);
  // Other files can keep the kernel's queue full, so only a request that may release a lock waits for it.
  Task<file::Status> flush_for_lock(file::Node node, bool awaits_queue, client::CallContext call);
  // Before the reply to a direct write, even a failed one. The kernel may keep a page that it has filled since the
  // write began, and a mapping would write its old bytes back. See docs/design/files.md.
  Task<void> invalidate_pages(uint64_t inode, uint64_t offset, uint64_t length);
  // Waits for the writes to this range that have arrived; false if it gives up. The page is then current even if it is
  // changed before invalidate_pages() has dropped it.
  Task<bool> prepare_fill(uint64_t inode, uint64_t offset, uint64_t length, client::CallContext call);
  // If the request sets the mtime, waits for the file's writes that have arrived, because they would replace it.
  Task<file::Status> prepare_time_change(const file::Request& request, client::CallContext call);

  // For a WRITE that bypasses the page cache. note_result() ignores other requests.
  void note_arrival(const void* request, pid_t thread) { may_roll_back_.emplace_back(request, thread); }
  void note_result(const void* request, uint64_t handle, file::Status status);
  // A rollback is the thread's next request after its failed write, whereas ftruncate() first reads the file's
  // capabilities. A thread waits for a write that can be rolled back, so its writes still in flight can't be.
  void note_xattr_request(pid_t thread);
  // Waits for earlier writes, and returns the operation for a SETATTR. A rollback is made conditional, so that it
  // removes only what a failed WRITE has stored. One that has succeeded may belong to an earlier, acknowledged call.
  // None: the request must be refused.
  Task<std::optional<file::op::SetAttributes>> prepare_truncation(file::Request get_attributes, pid_t thread,
                                                                  uint64_t handle, file::AttributeChanges changes,
                                                                  client::CallContext call);

 private:
  struct Write {
    uint64_t number = 0;  // in order of arrival
    uint64_t inode = 0;
    uint64_t begin = 0;
    uint64_t end = UINT64_MAX;
  };
  // Consecutive changes of a file, all of them parts of one WRITE.
  struct Run {
    uint64_t size_before = 0;
    int64_t ctime_after = 0;
    uint64_t size_after = 0;
  };

  Task<file::Reply> write_and_record(file::Request wanted, Target target, mem::BufChain data, client::CallContext call);
  Task<file::Reply> write_in_order(Write write, file::Request wanted, Target target, std::string_view borrowed,
                                   client::CallContext call);
  bool has_earlier(const Write& write) const;
  // These two return false if the call is cancelled or times out.
  Task<bool> await_earlier(Write write, client::CallContext call);
  Task<bool> await_kernel_queue(uint64_t inode, client::CallContext call);

  Loop& loop_;
  mem::Pool& pool_;
  file::CachingClient& client_;
  PageCache& pages_;
  Scope& requests_;
  // A write is listed only while it is being stored. Its request may also wait for pages, which a truncation blocks.
  std::vector<Write> in_flight_;
  uint64_t next_number_ = 0;
  std::set<file::Descriptor> direct_writers_;
  // WRITE requests in flight, for which their threads may be waiting.
  std::vector<std::pair<const void*, pid_t>> may_roll_back_;
  std::map<uint64_t, Run> failed_runs_;          // the latest of each handle
  std::set<std::pair<pid_t, uint64_t>> failed_;  // threads and handles whose next truncation may be a rollback
};

}  // namespace cairn::fuse
