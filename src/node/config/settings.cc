#include "node/config/settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/typed_text.h"
#include "base/units.h"

namespace cairn::node {
namespace {

std::string format_number(uint64_t value, Unit unit) {
  switch (unit) {
    case Unit::none:
      return std::to_string(value);
    case Unit::bytes:
      return format_size_exact(value);
    case Unit::duration:
      return format_duration_exact({static_cast<int64_t>(value)});
  }
  return {};
}

Result<uint64_t> parse_number(std::string_view text, Unit unit) {
  switch (unit) {
    case Unit::bytes:
      return parse_size(text);
    case Unit::duration: {
      TRY(const Duration duration, parse_duration(text));
      return static_cast<uint64_t>(duration.ns);
    }
    case Unit::none:
      break;
  }
  return parse_count(text);
}

Result<uint64_t> parse_in_range(const Setting& setting, std::string_view text) {
  TRY(const uint64_t value, parse_number(text, setting.unit));
  if (value < setting.min || value > setting.max) {
    return Error(Errc::invalid_argument,
                 fmt::format("{} is out of range: it must be {} to {}", text, format_number(setting.min, setting.unit),
                             format_number(setting.max, setting.unit)));
  }
  return value;
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    const size_t at = text.find(separator);
    const std::string_view part = trim_blanks(text.substr(0, at));
    if (!part.empty()) parts.emplace_back(part);
    text = at == std::string_view::npos ? "" : text.substr(at + 1);
  }
  return parts;
}

// Parses `text` into the member that the setting names.
struct Parse {
  NodeSettings& values;
  const Setting& setting;
  std::string_view text;

  Result<void> operator()(uint64_t NodeSettings::* member) const {
    TRY(values.*member, parse_in_range(setting, text));
    return {};
  }
  Result<void> operator()(std::optional<uint64_t> NodeSettings::* member) const {
    if (lower_case(text) == "auto") {
      (values.*member).reset();
      return {};
    }
    TRY(values.*member, parse_in_range(setting, text));
    return {};
  }
  Result<void> operator()(Duration NodeSettings::* member) const {
    TRY(const uint64_t ns, parse_in_range(setting, text));
    values.*member = {static_cast<int64_t>(ns)};
    return {};
  }
  Result<void> operator()(std::string NodeSettings::* member) const {
    if (setting.choices.empty()) {
      values.*member = text;
      return {};
    }
    const auto choices = split(setting.choices, '|');
    std::string choice = lower_case(text);
    const bool is_boolean = std::find(choices.begin(), choices.end(), "true") != choices.end();
    if (choice == "false" || choice == "no") choice = is_boolean ? "false" : "off";
    if (choice == "true" || choice == "yes") choice = is_boolean ? "true" : "on";
    if (choice == "warning") choice = "warn";
    if (std::find(choices.begin(), choices.end(), choice) == choices.end()) {
      return Error(Errc::invalid_argument, fmt::format("'{}' is not one of {}", text, fmt::join(choices, ", ")));
    }
    values.*member = choice;
    return {};
  }
  Result<void> operator()(std::vector<std::string> NodeSettings::* member) const {
    values.*member = split(text, ',');
    return {};
  }
};

struct Format {
  const NodeSettings& values;
  const Setting& setting;

  std::string operator()(uint64_t NodeSettings::* member) const { return format_number(values.*member, setting.unit); }
  std::string operator()(std::optional<uint64_t> NodeSettings::* member) const {
    return values.*member ? format_number(*(values.*member), setting.unit) : "auto";
  }
  std::string operator()(Duration NodeSettings::* member) const { return format_duration_exact(values.*member); }
  std::string operator()(std::string NodeSettings::* member) const { return values.*member; }
  std::string operator()(std::vector<std::string> NodeSettings::* member) const {
    return fmt::format("{}", fmt::join(values.*member, ","));
  }
};

}  // namespace

std::string Setting::type_text() const {
  if (!choices.empty()) return fmt::format("one of {}", fmt::join(split(choices, '|'), ", "));
  if (std::holds_alternative<std::string NodeSettings::*>(member)) return "text";
  if (std::holds_alternative<std::vector<std::string> NodeSettings::*>(member)) return "list of texts";
  const std::string_view kind = unit == Unit::bytes ? "size" : unit == Unit::duration ? "duration" : "number";
  const bool automatic = std::holds_alternative<std::optional<uint64_t> NodeSettings::*>(member);
  return fmt::format("{}, {} to {}{}", kind, format_number(min, unit), format_number(max, unit),
                     automatic ? ", or auto" : "");
}

std::string_view nearest_setting(std::string_view name) {
  std::string_view best;
  // Further than a third of the name isn't a slip of the finger.
  size_t best_distance = std::max<size_t>(2, name.size() / 3) + 1;
  for (const auto& setting : setting_table()) {
    // "arena" for "memory.arena": the last part alone is near too.
    const auto tail = setting.name.substr(setting.name.rfind('.') + 1);
    const size_t distance = tail == name ? 1 : edit_distance(name, setting.name);
    if (distance < best_distance) {
      best = setting.name;
      best_distance = distance;
    }
  }
  return best;
}

Settings::Settings() : origins_(setting_table().size(), "default") {
  for (const auto& setting : setting_table()) {
    const auto parsed = std::visit(Parse{values_, setting, setting.default_text}, setting.member);
    ASSERT(parsed);
  }
}

Result<void> Settings::set(std::string_view name, std::string_view text, std::string_view origin) {
  const auto table = setting_table();
  const auto found = std::find_if(table.begin(), table.end(), [&](const Setting& s) { return s.name == name; });
  if (found == table.end()) {
    const auto near = nearest_setting(name);
    return Error(Errc::invalid_argument,
                 near.empty() ? fmt::format("unknown setting '{}'; cairnd --print-config lists all", name)
                              : fmt::format("unknown setting '{}'; did you mean {}?", name, near));
  }
  if (auto parsed = std::visit(Parse{values_, *found, trim_blanks(text)}, found->member); !parsed) {
    return std::move(parsed.error()).with_context(name);
  }
  origins_[static_cast<size_t>(found - table.begin())] = origin;
  return {};
}

Result<void> Settings::set_assignment(std::string_view assignment, std::string_view origin) {
  const size_t equals = assignment.find('=');
  if (equals == std::string_view::npos || equals == 0) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not of the form key=value", assignment));
  }
  return set(trim_blanks(assignment.substr(0, equals)), assignment.substr(equals + 1), origin);
}

std::vector<Settings::Row> Settings::rows() const {
  std::vector<Row> rows;
  const auto table = setting_table();
  rows.reserve(table.size());
  for (size_t i = 0; i < table.size(); ++i) {
    rows.push_back({&table[i], std::visit(Format{values_, table[i]}, table[i].member), origins_[i]});
  }
  return rows;
}

}  // namespace cairn::node
