#include "reactor/background_thread.h"

#include <sched.h>
#include <sys/resource.h>

#include <algorithm>
#include <utility>

namespace cairn {

// On Linux these calls affect only the calling thread.
void make_background_thread() {
  constexpr int kNice = 10;
  thread_local bool is_done = false;  // cairn-allow(global): it describes the thread itself
  if (std::exchange(is_done, true) || sched_getscheduler(0) == SCHED_IDLE) return;
  // With a nice value alone, the thread could still preempt the reactor that wakes it.
  const sched_param none{};
  (void)sched_setscheduler(0, SCHED_BATCH, &none);
  (void)setpriority(PRIO_PROCESS, 0, std::max(getpriority(PRIO_PROCESS, 0), kNice));
}

}  // namespace cairn
