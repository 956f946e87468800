// UnbufferedWrites: stores the writes that bypass the write buffer, and guards the kernel's rollback of a failed one.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "file/cache/caching_client.h"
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

  UnbufferedWrites(Loop& loop, mem::Pool& pool, file::CachingClient& client, Scope& requests)
      : loop_(loop), pool_(pool), client_(client), requests_(requests) {}

  // Copies `borrowed` before it first suspends.
  Task<file::Reply> write(file::Request wanted, Target target, std::string_view borrowed, client::CallContext call);
  // For a write that has bypassed the page cache.
  void note_failure(uint64_t handle) { failed_.insert(handle); }
  // The operation for a SETATTR. A rollback is made conditional, so that it removes only what this handle has stored.
  // None: the request must be refused.
  Task<std::optional<file::op::SetAttributes>> guard_rollback(file::Request get_attributes, pid_t thread,
                                                              uint64_t handle, file::AttributeChanges changes,
                                                              client::CallContext call);
  void close(uint64_t handle) {
    runs_.erase(handle);
    failed_.erase(handle);
  }

 private:
  // Consecutive changes of a file, all of them writes through one handle.
  struct Run {
    uint64_t size_before = 0;
    int64_t ctime_before = 0;
    int64_t ctime_after = 0;
    uint64_t size_after = 0;
  };

  Task<file::Reply> write_and_record(file::Request wanted, Target target, mem::BufChain data, client::CallContext call);
  void record(uint64_t handle, const file::Reply& reply);

  Loop& loop_;
  mem::Pool& pool_;
  file::CachingClient& client_;
  Scope& requests_;
  std::map<uint64_t, std::vector<Run>> runs_;  // by handle, oldest first; never empty
  std::set<uint64_t> failed_;                  // handles with a failed write since their last truncation
};

}  // namespace cairn::fuse
