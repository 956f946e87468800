// What the commands for users, groups and keys share.
#pragma once

#include <expected>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {

// "a, b", or "none".
std::string joined_texts(const nlohmann::json& list);
// The lines of `show` with the tokens that a user trusts.
std::string trust_lines(const nlohmann::json& user);
// A repeatable option whose values become a list in `body`, which must outlive the parsing.
CLI::Option* add_names_option(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                              const char* help);

// From the terminal without an echo, or else the next line of standard input. A terminal asks twice for a new one.
std::expected<std::string, Failure> read_password(const char* prompt, bool is_new);

// Sets the member "valid_seconds" from the text of --valid, if that was given.
std::expected<void, Failure> add_validity(nlohmann::json& body, const std::optional<std::string>& valid);

// --policy and --valid of a new access key.
struct KeyLimits {
  std::optional<std::string> policy_file;
  std::optional<std::string> valid;

  // This must outlive the parsing.
  void add_options(CLI::App& command);
  std::expected<void, Failure> add_members(nlohmann::json& body) const;
};

}  // namespace cairn::cli
