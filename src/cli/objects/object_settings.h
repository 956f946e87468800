// What users and buckets have in common: a quota, a policy and usage.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {

// Each adds its command below `noun`, which is "user" or "bucket".
void add_quota_command(CLI::App& noun, Action& chosen);
void add_policy_commands(CLI::App& noun, Action& chosen, const char* footer);

// Of a user or a bucket: "10.0 GiB, 1000 objects", or "none".
std::string quota_text(const nlohmann::json& owner);
// The lines of `show` with its objects, size and versions.
std::string usage_lines(const nlohmann::json& owner);
// "label      value", as a line of `show`; nothing for an empty value.
std::string labelled(std::string_view label, std::string_view value);
// The lines for the "warnings" and "notices" of a response.
std::string warning_lines(const nlohmann::json& answer, const Style& style);
// The content of a policy's file; "-" is standard input.
std::expected<std::string, Failure> read_policy_file(const std::string& path);
// --limited and --no-limited, which set the member "limited" of `body`. That must outlive the parsing.
void add_limited_flag(CLI::App& command, nlohmann::json& body);
// A policy's text for a terminal: it keeps its lines, and has no other control characters.
std::string policy_text(std::string_view policy);

}  // namespace cairn::cli
