// What /proc shows of the threads that send requests, where FUSE itself gives a server too little.
//
// A thread outside this process's PID namespace has the id 0, and counts as one that has ended.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::fuse {

bool thread_exists(pid_t thread);

// Waits until each thread has slept, ended or used some CPU time. By then it has left any short section of kernel code
// in which it was preempted.
Task<void> await_progress(Loop& loop, std::vector<pid_t> threads, CancelToken cancel = {});

struct SystemCall {
  int64_t number = 0;
  std::array<uint64_t, 3> arguments{};

  bool is_rename() const;
};
// Of a thread that waits for this mount's reply. None: this process may not trace it.
// It blocks while the thread is late in execve(), from where GETATTR and FLUSH come, but no WRITE or LOOKUP.
Task<std::optional<SystemCall>> system_call_of(Loop& loop, pid_t thread);

}  // namespace cairn::fuse
