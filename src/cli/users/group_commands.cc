// group list, create, show, update, add-user, remove-user, remove.
#include <fmt/format.h>

#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

std::string render_user_groups(const json& answer, const Style& style) {
  Table table({{"GROUP"}, {"ROLE"}, {"POLICIES"}, {"DESCRIPTION"}});
  for (const json& group : list_of(answer, "groups")) {
    table.add({{text_of(group, "name"), Tone::strong},
               text_of(group, "role"),
               joined_texts(list_of(group, "policies")),
               text_of(group, "description")});
  }
  return table.render_or("no groups; create one with: cairn group create NAME\n", style);
}

std::string render_user_group(const json& group, const Style& style) {
  std::string out = labelled("group", style(Tone::strong, text_of(group, "name"))) +
                    labelled("description", text_of(group, "description")) + labelled("created", created_of(group)) +
                    labelled("role", text_of(group, "role")) + labelled("provider", text_of(group, "provider")) +
                    labelled("linked to", text_of(group, "outside_group"));
  if (const uint64_t gid = number_of(group, "gid"); gid != 0)
    out += labelled("gid", std::to_string(gid)) + labelled("SID", text_of(group, "sid"));
  for (const char* list : {"policies", "shares", "users"}) {
    if (group.contains(list)) out += labelled(list, joined_texts(list_of(group, list)));
  }
  return out;
}

void add_group_settings(CLI::App& command, json& body) {
  add_member_option(command, "--role", body, "role",
                    "of its members in the console and the admin API: none, viewer, operator or administrator")
      ->type_name("ROLE");
  add_member_option(command, "--description", body, "description", "what the group is for")->type_name("TEXT");
  add_member_number<uint32_t>(command, "--gid", body, "gid",
                              "the number by which files and their ACLs name the group; 0: none");
}

}  // namespace

void add_group_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "group", "/v1/groups", "the group's name",
                  "manage groups of users, which carry policies, shares and an admin role",
                  "Examples:\n  cairn group create staff --attach read-photos\n  cairn group add-user staff alice bob\n"
                  "  cairn group create ops --role operator\n  cairn share allow projects --group staff");
  noun.add("list", "list all groups", noun.list(&render_user_groups));

  json& body = noun.body();
  auto* create = noun.add_named("create", "create a group", noun.create(&render_user_group));
  add_group_settings(*create, body);
  add_names_option(*create, "--attach", body, "policies", "a named policy that its members get; can be repeated");
  add_member_option(*create, "--provider", body, "provider", "take its members from this OpenID Connect provider")
      ->type_name("NAME");
  add_member_option(*create, "--outside-group", body, "outside_group", "the group there, as tokens name it")
      ->type_name("GROUP");

  noun.add_named("show", "show a group with its users and shares", noun.get(&render_user_group));
  auto* update =
      noun.add_named("update", "change a group's role, description or gid", noun.post("/update", &render_user_group));
  add_group_settings(*update, body);

  const Action change_members = noun.post("/members", [&body](const json& answer, const Style&) {
    return fmt::format("{} in group {}: {}\n", body.contains("add") ? "now" : "no longer", text_of(answer, "name"),
                       joined_texts(body.front()));
  });
  auto* add_user = noun.add_named("add-user", "add users to a group", change_members);
  add_names_option(*add_user, "users", body, "add", "the users")->required();
  auto* remove_user = noun.add_named("remove-user", "take users out of a group", change_members);
  add_names_option(*remove_user, "users", body, "remove", "the users")->required();
  noun.add_named("remove", "remove a group; its users stay, without what it allowed and denied",
                 noun.remove(render_deleted("group")));
}

}  // namespace cairn::cli
