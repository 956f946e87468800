// Lets a command clean up after SIGINT, SIGTERM or SIGHUP.
#pragma once

#include <sys/types.h>

namespace cairn::cli {

// From here on, these signals kill only the child of run_program(). One that is ignored, as under nohup, stays so.
void defer_stop_signals();
bool has_stop_signal();
// Ends the process by the deferred signal, if any has come, so that a calling shell stops too.
void raise_stop_signal();

// 0: there is none.
void set_child_to_stop(pid_t child);

}  // namespace cairn::cli
