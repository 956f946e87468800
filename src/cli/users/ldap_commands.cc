// ldap list, create, show, update, test, sync, disable, enable, remove.
#include <fmt/format.h>

#include <memory>
#include <optional>

#include "base/units.h"
#include "cli/input.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxLdapCaBytes = 32768;

struct LdapArguments {
  Noun noun;
  json& body = noun.body();
  std::optional<std::string> ca_file{};
  std::optional<std::string> refresh{};
  bool reads_password = false;
};

std::string render_ldap_list(const json& answer, const Style& style) {
  Table table({{"DIRECTORY"}, {"STATE"}, {"BASE"}, {"SERVERS"}});
  for (const json& directory : list_of(answer, "directories")) {
    table.add({{text_of(directory, "name"), Tone::strong},
               std::string(is_set(directory, "disabled") ? "disabled" : "enabled"),
               text_of(directory, "base_dn"),
               joined_texts(list_of(directory, "urls"))});
  }
  return table.render_or("no directories; see: cairn ldap create --help\n", style);
}

std::string render_ldap_directory(const json& directory, const Style& style) {
  const std::string base = text_of(directory, "base_dn");
  const std::string group_base = text_of(directory, "group_base_dn");
  return labelled("directory", style(Tone::strong, text_of(directory, "name"))) +
         labelled("state", is_set(directory, "disabled") ? "disabled" : "enabled") +
         labelled("servers", joined_texts(list_of(directory, "urls"))) +
         labelled("bind as", text_of(directory, "bind_dn")) +
         labelled("users", fmt::format("{} in {}", text_of(directory, "user_filter"), base)) +
         labelled("groups",
                  fmt::format("{} in {}", text_of(directory, "group_filter"), group_base.empty() ? base : group_base)) +
         labelled("login", fmt::format("<{}>@{}", text_of(directory, "name_attribute"), text_of(directory, "name"))) +
         labelled("sync", fmt::format("every {} s", number_of(directory, "refresh_seconds")));
}

std::string render_ldap_summary(const json& summary, const Style& style) {
  std::string out = fmt::format("the directory shows {} users and {} groups\n", number_of(summary, "users"),
                                number_of(summary, "groups"));
  out += warning_lines(summary, style);
  if (const uint64_t skipped = number_of(summary, "skipped"))
    out += fmt::format("skipped {} entries whose id, name or state the bind account can't read\n", skipped);
  if (const uint64_t unresolved = number_of(summary, "unresolved_members"))
    out += fmt::format(
        "ignored {} members of groups that match none of these; if they should, check the bases, the filters and their "
        "spelling\n",
        unresolved);
  if (number_of(summary, "held_users") + number_of(summary, "held_memberships") == 0) return out;
  return out + fmt::format(
                   "{} users and {} memberships have vanished, and are kept: restore the rights of the bind "
                   "account, or pass --accept-removals\n",
                   number_of(summary, "held_users"), number_of(summary, "held_memberships"));
}

AdminClient::Answer send_ldap(const Session& session, const std::string& path, const json& body) {
  const system::ProgressLine progress(!session.json);
  progress.show("reading the directory...");
  return session.client.post(path, body);
}

// Completes the body from files and standard input, and sends it.
AdminClient::Answer post_ldap(const Session& session, const std::string& path, LdapArguments& given) {
  if (given.refresh) {
    TRY(const auto interval, option_value("--refresh", parse_duration(*given.refresh)));
    given.body["refresh_seconds"] = interval.ms() / 1000;
  }
  if (given.ca_file) given.body["ca_pem"] = "";
  if (given.ca_file && !given.ca_file->empty()) {
    TRY(given.body["ca_pem"], read_text(*given.ca_file, kMaxLdapCaBytes));
  }
  if (given.reads_password || given.body.contains("bind_dn") || given.body.contains("user")) {
    TRY(given.body["password"], read_password("Password: ", false));
  }
  return send_ldap(session, path, given.body);
}

Printed sync_ldap(Session& session, LdapArguments& given) {
  const AdminClient::Answer summary = post_ldap(session, given.noun.path() + "/sync", given);
  if (summary && number_of(*summary, "held_users") + number_of(*summary, "held_memberships") > 0)
    session.exit = Exit::error;
  return show(session, summary, &render_ldap_summary);
}

// It waits for the first sync, so that the next command finds the groups.
Printed create_ldap(Session& session, LdapArguments& given) {
  given.body["name"] = given.noun.name();
  TRY(const json created, post_ldap(session, "/v1/ldap", given));
  AdminClient::Answer summary = send_ldap(session, given.noun.path() + "/sync", json::object());
  if (!summary) {
    summary.error().message.insert(0, "the directory has been added, but its first sync has failed: ");
    return std::unexpected(summary.error());
  }
  return show(session, created, [&](const json& directory, const Style& style) {
    return render_ldap_directory(directory, style) + render_ldap_summary(*summary, style);
  });
}

Printed remove_ldap(Session& session, const LdapArguments& given) {
  TRY(confirm_if_asking(session, "Lock this directory's users out for good? Adding it again creates new users."));
  return show(session, session.client.remove(given.noun.path()),
              saying("deleted directory {}; its users are locked out, and keep their buckets", "deleted"));
}

void add_ldap_settings(CLI::App& command, LdapArguments& given, bool is_new) {
  const auto text = [&](const char* option, const char* member, const char* type, const char* help) {
    return add_member_option(command, option, given.body, member, help)->type_name(type);
  };
  add_names_option(command, "--url", given.body, "urls", "ldaps://HOST, or ldap://HOST for StartTLS; can be repeated")
      ->type_name("URL")
      ->required(is_new);
  text("--bind-dn", "bind_dn", "DN", "the account that searches; standard input has its password")->required(is_new);
  text("--base", "base_dn", "DN", "where users and groups are searched")->required(is_new);
  text("--group-base", "group_base_dn", "DN", "where groups are searched, if that differs");
  text("--user-filter", "user_filter", "FILTER", "the users that may log in (default: all)");
  text("--group-filter", "group_filter", "FILTER", "the groups that are copied (default: all)");
  text("--name-attribute", "name_attribute", "NAME", "of a login name (default: uid or sAMAccountName)");
  command.add_option("--ca-file", given.ca_file, "the servers' authorities (default: those of each node)")
      ->type_name("FILE");
  command.add_option("--refresh", given.refresh, "the time between syncs, from 5s to 4m (default: 2m)")
      ->type_name("TIME");
}

}  // namespace

void add_ldap_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "ldap", "/v1/ldap", "the directory's name in Cairn",
      "take users and groups from LDAP or Active Directory",
      "Examples:\n  cairn ldap create corp --url ldaps://ldap.example.com --base dc=corp --bind-dn cn=cairn,dc=corp\n"
      "  cairn ldap test corp --user alice");
  noun.add("list", "list all directories", noun.list(&render_ldap_list));

  const auto given = std::make_shared<LdapArguments>(noun);
  const auto set_disabled = [given](bool disabled) -> Action {
    return [given, disabled](Session& s) {
      return show(s, s.client.post(given->noun.path() + "/update", {{"disabled", disabled}}), &render_ldap_directory);
    };
  };

  auto* create = noun.add_named("create", "test a directory, add it, and copy its users and groups",
                                [given](Session& s) { return create_ldap(s, *given); });
  add_ldap_settings(*create, *given, true);
  add_member_flag(*create, "--active-directory", given->body, "active_directory", "the servers are domain controllers");
  noun.add_named("show", "show a directory's settings", noun.get(&render_ldap_directory));
  auto* update = noun.add_named("update", "test and store new settings", [given](Session& s) {
    return show(s, post_ldap(s, given->noun.path() + "/update", *given), &render_ldap_directory);
  });
  add_ldap_settings(*update, *given, false);
  update->add_flag("--new-password", given->reads_password, "read the bind account's password from standard input");
  auto* test = noun.add_named("test", "try each server, and name the step that fails", [given](Session& s) {
    return show(s, post_ldap(s, given->noun.path() + "/test", *given), &render_ldap_summary);
  });
  add_member_option(*test, "--user", given->body, "user", "also log in; standard input has the password")
      ->type_name("USER");
  auto* sync =
      noun.add_named("sync", "copy the users and groups now", [given](Session& s) { return sync_ldap(s, *given); });
  add_member_flag(*sync, "--accept-removals", given->body, "accept_removals",
                  "also if most users or memberships have vanished");
  noun.add_named("disable", "lock its users out, and end their logins", set_disabled(true));
  noun.add_named("enable", "let its users in again", set_disabled(false));
  noun.add_named("remove", "remove a directory, which locks its users out for good",
                 [given](Session& s) { return remove_ldap(s, *given); });
}

}  // namespace cairn::cli
