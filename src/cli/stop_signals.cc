#include "cli/stop_signals.h"

#include <atomic>
#include <csignal>
#include <initializer_list>

namespace cairn::cli {
namespace {

// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): a signal handler can reach nothing else
std::atomic<int> deferred_signal{0};
std::atomic<pid_t> child_to_stop{0};
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

void note_stop_signal(int number) {
  deferred_signal = number;
  if (const pid_t child = child_to_stop; child > 0) ::kill(child, SIGKILL);
}

}  // namespace

void defer_stop_signals() {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction action{};
    if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) continue;
    action.sa_handler = &note_stop_signal;
    action.sa_flags = SA_RESTART;
    ::sigaction(number, &action, nullptr);
  }
}

bool has_stop_signal() { return deferred_signal != 0; }

void raise_stop_signal() {
  const int number = deferred_signal;
  if (number == 0) return;
  std::signal(number, SIG_DFL);
  std::raise(number);
}

void set_child_to_stop(pid_t child) {
  child_to_stop = child;
  if (child > 0 && has_stop_signal()) ::kill(child, SIGKILL);
}

}  // namespace cairn::cli
