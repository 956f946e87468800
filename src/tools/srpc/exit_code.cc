#include "tools/srpc/exit_code.h"

#include <fmt/format.h>

#include <cstdio>

#include "base/json_text.h"
#include "base/printable.h"

namespace cairn::srpc::tools {

int report(const char* program, const Failure& failure, bool json) {
  if (json) {
    fmt::print(stderr, "{{\"error\": {{\"code\": \"{}\", \"message\": \"{}\"}}}}\n", failure.code,
               json_escape(failure.message));
  } else {
    fmt::print(stderr, "{}: {}\n", program, printable(failure.message));
  }
  return static_cast<int>(failure.exit);
}

int wrong_usage(const char* program, const Error& error) {
  fmt::print(stderr, "{0}: {1}; try {0} --help\n", program, printable(error.message()));
  return static_cast<int>(Exit::usage);
}

}  // namespace cairn::srpc::tools
