// The kinds of options that the measuring programs share.
#pragma once

#include <CLI/CLI.hpp>
#include <vector>

namespace cairn::srpc::tools {

// It takes a number from `least` to `most`.
template <typename Variable, typename Number>
CLI::Option* add_number_option(CLI::App& command, const char* name, Variable& variable, Number least, Number most,
                               const char* help) {
  return command.add_option(name, variable, help)->type_name("N")->check(CLI::Range(least, most));
}

// It takes values that are separated by commas.
template <typename Item>
CLI::Option* add_list_option(CLI::App& command, const char* name, std::vector<Item>& list, const char* type_name,
                             const char* help) {
  return command.add_option(name, list, help)->type_name(type_name)->delimiter(',');
}

}  // namespace cairn::srpc::tools
