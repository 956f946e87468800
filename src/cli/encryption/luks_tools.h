// What the steps of `cairn device encrypt` share: running cryptsetup and clevis, and writing their files.
#pragma once

#include <sys/types.h>

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::cli {

// Returns the program's output. Keys go into `input`, because other users can see arguments. An error names `step`.
Result<std::string> run_luks_step(std::string_view step, const std::vector<std::string>& command,
                                  std::string_view input = "");
// Creates the file and its directory if they are missing, and syncs them. `flags`: O_APPEND, O_EXCL or O_TRUNC.
Result<void> write_system_file(const std::string& path, std::string_view text, int flags, mode_t mode);
// 256 random bits, in a form that can be typed.
std::string random_passphrase();

}  // namespace cairn::cli
