// Secrets come from standard input, because other users can see a command's arguments.
#pragma once

#include <string>

#include "base/status.h"

namespace cairn {

// The first line of standard input, without surrounding white space. A terminal gets a prompt and no echo.
Result<std::string> read_secret_key();

}  // namespace cairn
