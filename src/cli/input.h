// What a command reads beside its arguments: a file, standard input, or the answer to a question.
#pragma once

#include <cstddef>
#include <expected>
#include <string>
#include <string_view>

#include "cli/outcome.h"

namespace cairn::cli {

// The file's content; "-" is standard input. It must be UTF-8, and neither blank nor longer than `max_bytes`.
std::expected<std::string, Failure> read_text(const std::string& path, size_t max_bytes);

// Asks on the terminal. Anything but yes is a failure.
std::expected<void, Failure> confirm(std::string_view question);

}  // namespace cairn::cli
