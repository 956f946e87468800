#include "node/config/command_line.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <vector>

#include "base/printable.h"
#include "base/usage_error.h"
#include "base/utf8.h"
#include "node/config/config_check.h"
#include "node/config/config_file.h"
#include "node/machine/resources.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

constexpr const char* kFooter = R"(
Examples:
  cairnd --data /var/lib/cairn
  cairnd --data /var/lib/cairn --disks /dev/sd[b-g]  a store that survives failed disks
  cairnd --data ./run --set reactors=2 --set device.size=20GiB
  cairnd --data ./n1 --set ports.base=9100          S3 at 9100, admin at 9101, SRPC at 9102
  cairnd --data /var/lib/cairn --set cluster.address=192.0.2.2 --join @TOKEN_FILE
  cairnd --print-config > cairn.toml                write every setting with its default and description

Signals: TERM and INT stop gracefully (a second signal exits immediately); HUP is ignored.
Exit codes: 0 stopped, 1 failed, 2 wrong usage or configuration.)";

std::string toml_text(const Setting& setting, const std::string& value) {
  const bool list = std::holds_alternative<std::vector<std::string> NodeSettings::*>(setting.member);
  const bool plain_number = setting.unit == Unit::none && !value.empty() &&
                            value.find_first_not_of("0123456789") == std::string::npos &&
                            !std::holds_alternative<std::string NodeSettings::*>(setting.member) && !list;
  if (plain_number) return value;
  std::string quoted = "\"";
  for (const char c : value) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted += c;
  }
  return quoted + "\"";
}

// The most shards that the node's devices may turn out to have; 0: they follow from the reactors.
uint32_t most_shards(const NodeSettings& settings, const std::string& data_directory) {
  if (!settings.device_shards || !settings.reactors) return 0;
  // A node that has run knows devices that the settings don't name.
  std::error_code missing;
  if (!std::filesystem::is_empty(data_directory, missing) && !missing) return UINT32_MAX;
  return static_cast<uint32_t>(*settings.device_shards * std::max<size_t>(settings.device_paths.size(), 1));
}

// The node stores its paths as JSON.
Result<void> check_path_encoding(const CommandLine& line) {
  std::vector<std::string> paths = line.settings.values().device_paths;
  paths.push_back(line.data_directory);
  for (const std::string& path : paths) {
    std::error_code ignored;
    const std::string absolute = std::filesystem::absolute(path, ignored).string();
    if (!is_utf8(absolute))
      return Error(Errc::invalid_argument, fmt::format("the path {} is not valid UTF-8; rename it", absolute));
  }
  return {};
}

}  // namespace

std::string print_config(const Settings& settings) {
  std::string out;
  std::string_view section;
  for (const auto& row : settings.rows()) {
    const auto dot = row.setting->name.find('.');
    const auto table = dot == std::string_view::npos ? std::string_view() : row.setting->name.substr(0, dot);
    if (table != section) {
      out += fmt::format("\n[{}]\n", table);
      section = table;
    }
    out += fmt::format("# {} ({})\n", row.setting->help, row.setting->type_text());
    const auto key = dot == std::string_view::npos ? row.setting->name : row.setting->name.substr(dot + 1);
    out += fmt::format("{} = {}  # {}\n", key, toml_text(*row.setting, row.value),
                       row.origin == "default" ? "default" : "from " + row.origin);
  }
  return out;
}

CommandLine parse_command_line(int argc, const char* const* argv) {
  CommandLine line;
  std::string config_file;
  std::vector<std::string> assignments;
  bool print = false;
  bool check = false;

  CLI::App app("cairnd: one node of a Cairn storage cluster", "cairnd");
  app.footer(kFooter);
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("cairnd {}", build_version()));
  app.add_option("--data", line.data_directory, "data directory; created at the first start")->type_name("DIR");
  app.add_option("--config", config_file, "config file (TOML)")->type_name("FILE");
  app.add_option("--ready-file", line.ready_file,
                 "write the endpoints and credentials to this JSON file when the node is ready")
      ->type_name("FILE");
  std::vector<std::string> disks;
  app.add_option("--disks", disks,
                 "make a protected store of these blank disks; sets device.path, and device.protection=auto")
      ->type_name("PATH");
  std::string token;
  const auto* join =
      app.add_option("--join", token, "join a cluster at the first start, with a token from cairn cluster token")
          ->type_name("TOKEN|@FILE");
  app.add_flag("--allow-missing-devices", line.allow_missing_devices,
               "recover a lost data directory although some of the node's devices are lost too");
  app.add_flag("--migrate", line.migrate,
               "upgrade this node's data from a cluster format below 4; stop all nodes of the cluster first");
  app.add_option("--set", assignments, "set a setting; overrides the config file; may be repeated")
      ->type_name("KEY=VALUE")
      ->expected(1)
      ->take_all();
  app.add_flag("--print-config", print, "print every setting, its value and where it comes from");
  app.add_flag("--check-config", check, "check the settings and exit");

  line.action = CommandLine::Action::done;
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    // CLI11 prints help and version on standard output, errors on standard error.
    line.exit_code = app.exit(error) == 0 ? 0 : kExitUsage;
    return line;
  }
  const auto usage = [&](const std::string& message) {
    fmt::print(stderr, "cairnd: {}\n", printable(message));
    line.exit_code = kExitUsage;
    return line;
  };

  if (!config_file.empty()) {
    if (auto applied = apply_config_file(config_file, line.settings); !applied) return usage(applied.error().message());
  }
  if (!disks.empty()) {
    auto set = line.settings.set("device.path", fmt::to_string(fmt::join(disks, ",")), "--disks");
    if (set && line.settings.values().device_protection == "none")
      set = line.settings.set("device.protection", "auto", "--disks");
    if (!set) return usage(set.error().message());
  }
  for (const auto& assignment : assignments) {
    if (auto set = line.settings.set_assignment(assignment, "--set"); !set) return usage(set.error().message());
  }
  if (print) {
    line.action = CommandLine::Action::print_config;
    return line;
  }
  if (auto valid = check_path_encoding(line); !valid) return usage(valid.error().message());
  const uint32_t shards = most_shards(line.settings.values(), line.data_directory);
  if (auto resources = resolve_resources(line.settings.values(), Machine::probe(), shards); !resources) {
    return usage(resources.error().message());
  }
  if (check) {
    if (auto valid = check_config(line.settings.values(), line.data_directory); !valid)
      return usage(valid.error().message());
    line.action = CommandLine::Action::check_config;
    return line;
  }
  if (line.data_directory.empty()) return usage("--data DIR is missing; try cairnd --help");
  if (join->count() > 0) line.join = token;
  if (line.join && !line.settings.values().gateway_node.empty()) {
    return usage(
        "--join (a storage node) and gateway.node (a gateway without storage) are mutually exclusive; use only one");
  }
  line.action = CommandLine::Action::run;
  line.exit_code = 0;
  return line;
}

}  // namespace cairn::node
