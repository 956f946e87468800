// Appends: keeps a file's appends in order, and whole where the kernel splits them. docs/design/files.md has the
// reasons.
//
// Invariant: no part of a write is acknowledged before it has been passed to `store`.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "file/status.h"
#include "gateway/fuse/notifier.h"
#include "reactor/sync.h"

namespace cairn::fuse {

class Appends {
 public:
  // One WRITE request.
  struct Part {
    uint64_t inode = 0;
    uint64_t handle = 0;
    pid_t thread = 0;
    uint64_t offset = 0;  // the kernel's guess, which is contiguous within one system call
    bool is_direct = false;
    bool is_async = false;  // The kernel is known to send the next part without waiting for this one.
  };
  using Store = std::function<Task<file::Status>(std::string_view data)>;

  Appends(Loop& loop, Notifier& notifier) : loop_(loop), notifier_(notifier) {}

  // `borrowed` is valid only until the first suspension, and so is what `store` gets.
  Task<file::Status> add(Part part, std::string_view borrowed, Store store);
  // At a close or a truncation. The kernel ends each failed asynchronous append with a truncation.
  void end_call(uint64_t handle) { expected_.erase(handle); }

 private:
  // The part that would continue a handle's last one.
  struct Expected {
    pid_t thread = 0;
    uint64_t offset = 0;
    // The rest of the call, which is stored already. None: the call could not be read, and its first parts are stored.
    std::optional<size_t> stored_bytes;
    file::Status failure = file::Status::ok;  // of an earlier part
  };

  Task<file::Status> add_in_turn(Part part, std::string_view data, const Store& store);
  // All data of the thread's system call. Empty: the part has all of it, or it is too large. None: it is unknown.
  Task<std::optional<std::string>> read_whole_call(Part part, std::string_view data);

  Loop& loop_;
  Notifier& notifier_;
  std::unordered_map<uint64_t, std::shared_ptr<Semaphore>> turns_;  // by inode
  std::unordered_map<uint64_t, Expected> expected_;                 // by handle
};

}  // namespace cairn::fuse
