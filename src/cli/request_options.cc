#include "cli/request_options.h"

#include <fmt/format.h>

#include <sstream>
#include <string>
#include <vector>

#include "base/utf8.h"
#include "cli/noun.h"

namespace cairn::cli {
namespace {

CLI::App& command_at(CLI::App& app, const char* path) {
  CLI::App* command = &app;
  std::istringstream words(path);
  for (std::string word; words >> word;) command = command->get_subcommand(word);
  return *command;
}

// An unset shell variable must not select everything.
std::string refuse_empty_value(const std::string& value) { return value.empty() ? "the value is empty" : ""; }

void add_list_filters(CLI::App& app, RequestAdditions& additions) {
  const auto add = [&](const char* command, const char* parameter, const char* type_name, const char* help) {
    const CLI::callback_t store = [&additions, parameter](const std::vector<std::string>& values) {
      for (const std::string& value : values)
        additions.query += fmt::format("{}{}={}", additions.query.empty() ? "" : "&", parameter, percent_encode(value));
      return true;
    };
    CLI::Option* option = command_at(app, command).add_option(std::string("--") + parameter, store, help);
    return option->type_name(type_name)->check([](const std::string& value) { return refuse_empty_value(value); });
  };
  for (const char* command :
       {"backup status", "bucket list", "client-key list", "fs list", "group list", "key list", "kms list", "ldap list",
        "oidc list", "policy list", "self key list", "share list", "snapshot list", "target list", "token list",
        "user list", "volume list", "volume stats", "webhook list"}) {
    add(command, "prefix", "TEXT", "only names that begin with this");
    add(command, "contains", "TEXT", "only names that contain this");
  }
  for (const char* command : {"fs list", "snapshot list", "target list", "volume list"})
    add(command, "label", "NAME[=VALUE]", "only those with this label; may be repeated")->take_all();
  for (const char* command : {"bucket list", "volume list"}) add(command, "pool", "POOL", "only those in this pool");
  for (const char* command : {"bucket list", "key list"}) add(command, "user", "USER", "only those of this user");
  add("volume list", "target", "TARGET", "only those on this target");
  add("user list", "group", "GROUP", "only the members of this group");
  add("backup list", "newest", "N", "only the newest N of each chain")
      ->excludes(command_at(app, "backup list").get_option("--url"));
}

void add_initial_labels(CLI::App& command, RequestAdditions& additions) {
  const CLI::callback_t store = [&additions](const std::vector<std::string>& pairs) {
    for (const std::string& pair : pairs) {
      const size_t mark = pair.find('=');
      if (!additions.members["labels"].emplace(pair.substr(0, mark), pair.substr(mark + 1)).second) return false;
    }
    return true;
  };
  command.add_option("--label", store, "set this label; may be repeated with other names")
      ->type_name("NAME=VALUE")
      ->take_all()
      ->check([](const std::string& pair) {
        return std::string(pair.contains('=') && is_utf8(pair) ? "" : "write NAME=VALUE, in UTF-8");
      });
}

}  // namespace

void add_request_options(CLI::App& app, RequestAdditions& additions) {
  add_list_filters(app, additions);
  for (const char* command : {"fs create", "snapshot create", "target create", "volume create"})
    add_initial_labels(command_at(app, command), additions);
  for (const char* command : {"bucket create", "fs create", "fs snapshot create", "snapshot create", "target attach",
                              "target create", "target detach", "target expel", "volume create"}) {
    add_member_flag(command_at(app, command), "--idempotent", additions.members, "idempotent",
                    "succeed also if it is already as requested");
  }
  for (const char* command : {"key create", "token create", "user create"}) {
    command_at(app, command)
        .add_option("--idempotency-key", additions.idempotency_key,
                    "for 24 hours, the same command with this random text gets the same secret")
        ->type_name("KEY")
        ->check([](const std::string& value) { return refuse_empty_value(value); });
  }
}

}  // namespace cairn::cli
