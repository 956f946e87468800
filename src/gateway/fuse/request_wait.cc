#include "gateway/fuse/request_wait.h"

#include <fmt/format.h>

#include <csignal>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

namespace cairn::fuse {
namespace {

constexpr Duration kLookInterval = seconds(1);

// It has taken a fatal signal, and is closing its files. proc(5) lists the fields.
bool is_dying(pid_t thread) {
  constexpr size_t kFlags = 6;
  constexpr size_t kExitCode = 49;
  constexpr uint64_t kExiting = 4;
  // Reading "stat" would wait for a thread that is closing its files in execve(). One that exits has no memory by then.
  uint64_t pages = 0;
  if (std::ifstream(fmt::format("/proc/{}/statm", thread)) >> pages && pages > 0) return false;
  std::string text;
  std::getline(std::ifstream(fmt::format("/proc/{}/stat", thread)), text, '\0');
  std::istringstream after_name(text.substr(text.rfind(')') + 1));
  std::vector<uint64_t> fields;
  for (std::string field; after_name >> field;) fields.push_back(std::strtoull(field.c_str(), nullptr, 10));
  return fields.size() > kExitCode && (fields[kFlags] & kExiting) != 0 && (fields[kExitCode] & 0x7f) != 0;
}

// The kernel turns every fatal signal into a pending SIGKILL.
bool is_being_killed(pid_t thread) {
  constexpr std::string_view kPending = "SigPnd:";
  std::ifstream status(fmt::format("/proc/{}/status", thread));
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(kPending))
      return (std::strtoull(line.c_str() + kPending.size(), nullptr, 16) >> (SIGKILL - 1) & 1) != 0;
  }
  return false;
}

}  // namespace

RequestWait::RequestWait(Scope& requests, fuse_req_t request)
    : loop_(requests.loop()),
      thread_(::fuse_req_ctx(request)->pid),
      timer_(&look, this),
      on_unmount_(requests.token(), [](void* self) { static_cast<RequestWait*>(self)->source_.cancel(); }, this) {
  if (requests.token().cancelled()) source_.cancel();
  loop_.arm_in(timer_, kLookInterval);
}

void RequestWait::look(void* self) {
  auto& wait = *static_cast<RequestWait*>(self);
  is_being_killed(wait.thread_) || is_dying(wait.thread_) ? wait.source_.cancel()
                                                          : wait.loop_.arm_in(wait.timer_, kLookInterval);
}

}  // namespace cairn::fuse
