// What cairn-bench's subcommands have in common.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "reactor/address.h"

namespace cairn::bench {

enum class Exit : int { ok = 0, failed = 1, usage = 2, unreachable = 3 };

inline constexpr uint16_t kNvmePort = 4420;
inline constexpr const char* kDefaultSubsystem = "nqn.2026-12.io.cairn:default";
inline constexpr const char* kDefaultHost = "nqn.2014-08.org.nvmexpress:uuid:6361697a-6e2d-4265-8e63-680000000001";

// Prints the error on standard error, and returns the exit code.
int fail(Exit exit, const Error& error);

// "HOST", "HOST:PORT", "[ADDRESS]:PORT"; names are asked of the system.
Result<Address> find_target(const std::string& text, uint16_t default_port = kNvmePort);

}  // namespace cairn::bench
