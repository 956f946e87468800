// The scheduling of threads whose work no client waits for.
#pragma once

namespace cairn {

// Makes the calling thread give way to the reactors from now on. It still gets a tenth of a core that it shares with a
// busy one, whereas SCHED_IDLE would starve it. Repeated calls cost nothing, and a refusal by the kernel is ignored.
void make_background_thread();

}  // namespace cairn
