// Runs another program to its end and listens to what it says.
#pragma once

#include <expected>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/outcome.h"

namespace cairn::cli {

struct ProgramEnd {
  int exit_code = 0;   // 128 and the signal's number if one has ended it, as shells have it
  std::string errors;  // what it wrote to its standard error
};

// The first argument is the program's name, looked for in PATH. `output` gets its standard output in pieces as they
// come. `input` is a descriptor for its standard input; -1: ours. Failures: not_found (no such program), error.
std::expected<ProgramEnd, Failure> run_program(const std::vector<std::string>& arguments,
                                               const std::function<void(std::string_view)>& output, int input = -1);

}  // namespace cairn::cli
