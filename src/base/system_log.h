// The log of a process that leaves its terminal.
#pragma once

namespace cairn::log {

// Each line also goes to syslog, and so to systemd's journal. Call it before any other thread runs.
void add_system_log(const char* identifier);

}  // namespace cairn::log
