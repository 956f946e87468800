// The text of an error in a command line, for CLI::App::failure_message(). It repeats what was typed.
#pragma once

#include <string>

#include "base/printable.h"

namespace cairn {

inline constexpr auto kUsageError = [](const auto* /*app*/, const auto& error) -> std::string {
  return printable(error.what()) + "\nRun with --help for more information.\n";
};

}  // namespace cairn
