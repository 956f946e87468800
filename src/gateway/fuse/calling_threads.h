// What /proc shows of the threads that send requests, where FUSE itself gives a server too little.
//
// A thread outside this process's PID namespace has the id 0, and counts as one that has ended.
#pragma once

#include <sys/types.h>

#include <vector>

#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::fuse {

bool thread_exists(pid_t thread);

// Waits until each thread has slept, ended or used some CPU time. By then it has left any short section of kernel code
// in which it was preempted.
Task<void> await_progress(Loop& loop, std::vector<pid_t> threads, CancelToken cancel = {});

}  // namespace cairn::fuse
