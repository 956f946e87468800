#include "gateway/fuse/calling_threads.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <string>
#include <string_view>

#include "base/fd.h"
#include "reactor/backoff.h"

namespace cairn::fuse {
namespace {

constexpr Duration kFirstPollPause = microseconds(20);
constexpr Duration kLongestPollPause = milliseconds(1);
constexpr Duration kProgressCpuTime = milliseconds(1);
// The page may belong to another file system, which hangs.
constexpr Duration kPageWaitTime = seconds(5);
// The kernel names no function for a thread that is still on a run queue, or that this process may not trace.
constexpr Duration kUnknownWaitTime = milliseconds(100);

// The start of the file. Empty: the thread has ended, or this process may not inspect it.
std::string read_proc_file(pid_t thread, std::string_view name) {
  const Fd file(::open(fmt::format("/proc/{}/{}", thread, name).c_str(), O_RDONLY | O_CLOEXEC));
  std::string text(256, '\0');
  text.resize(static_cast<size_t>(std::max<ssize_t>(::read(file.get(), text.data(), text.size()), 0)));
  return text;
}

// A reader may wait for the lock of a page that it has just filled, and keeps the page meanwhile.
bool is_stalled(pid_t thread, Duration waited) {
  // Not from "stat": reading that waits for a thread in execve(), which may be waiting for this mount.
  const std::string status = read_proc_file(thread, "status");
  if (!status.contains("\nState:\tD")) return status.contains("\nState:\tR");
  const std::string function = read_proc_file(thread, "wchan");
  return function == "0" ? waited < kUnknownWaitTime : function.starts_with("folio_wait") && waited < kPageWaitTime;
}

// On a kernel without CONFIG_SCHED_INFO, it assumes that a runnable thread gets 1 % of a core.
int64_t cpu_time_ns(pid_t thread, Time now) {
  const std::string text = read_proc_file(thread, "schedstat");
  return text.empty() || text.starts_with("0 0 0") ? (now - Time()).ns / 100 : std::strtoll(text.c_str(), nullptr, 10);
}

}  // namespace

bool thread_exists(pid_t thread) { return thread != 0 && ::sched_getscheduler(thread) >= 0; }

Task<void> await_progress(Loop& loop, std::vector<pid_t> threads, CancelToken cancel) {
  const Time began = loop.now();
  std::map<pid_t, int64_t> targets_ns;
  for (const pid_t thread : threads) {
    if (is_stalled(thread, {})) targets_ns[thread] = cpu_time_ns(thread, loop.now()) + kProgressCpuTime.ns;
  }
  Backoff backoff(loop, {kFirstPollPause, kLongestPollPause}, Time::never(), cancel);
  while (!targets_ns.empty() && co_await backoff.wait()) {
    std::erase_if(targets_ns, [&](const auto& target) {
      return !is_stalled(target.first, loop.now() - began) || cpu_time_ns(target.first, loop.now()) >= target.second;
    });
  }
}

bool SystemCall::is_rename() const {
#ifdef SYS_rename
  if (number == SYS_rename) return true;
#endif
  return number == SYS_renameat || number == SYS_renameat2;
}

Task<std::optional<SystemCall>> system_call_of(Loop& loop, pid_t thread) {
  // The thread may not have gone to sleep yet, and a signal wakes it once more.
  constexpr int kTries = 4;
  for (int tries = 0; tries < kTries; ++tries) {
    std::string text = read_proc_file(thread, "syscall");
    // A worker of io_uring has no user stack or program counter, and shows the call of the thread that created it.
    if (text.empty() || text.ends_with(" 0x0 0x0\n")) break;
    if (!text.starts_with("running")) {
      char* next = text.data();
      SystemCall call{.number = std::strtoll(next, &next, 10)};
      for (uint64_t& argument : call.arguments) argument = std::strtoull(next, &next, 16);
      co_return call;
    }
    co_await await_progress(loop, {thread});
  }
  co_return std::nullopt;
}

}  // namespace cairn::fuse
