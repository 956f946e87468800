// Members of responses as the backup commands print them.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>

#include "cli/commands.h"

namespace cairn::cli {

// In local time; "-" for null.
inline std::string time_field(const nlohmann::json& object, const char* member) { return date_or(object, member, "-"); }

inline std::string kind_field(const nlohmann::json& object) {
  const std::string kind = text_of(object, "kind");
  return kind == "file_system" ? "file system" : kind;
}

// Of a job, an item of its report, or a source's protection.
inline Table::Cell state_field(const nlohmann::json& object) {
  const std::string state = text_of(object, "state");
  if (state == "done" || state == "ok") return {state, Tone::good};
  if (state == "failed" || state == "failing" || state == "damaged") return {state, Tone::bad};
  const bool warns =
      state == "none" || state == "local" || state == "partial" || state == "overdue" || state == "skipped";
  return {state, warns ? Tone::warning : Tone::plain};
}

// One line of a "show" command; nothing if the value is empty.
inline std::string field_line(std::string_view name, std::string_view value) {
  return value.empty() ? "" : fmt::format("{:<14}{}\n", name, value);
}

}  // namespace cairn::cli
