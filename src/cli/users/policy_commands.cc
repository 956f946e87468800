// policy list, create, show, update, attach, detach, remove.
#include <fmt/format.h>

#include <memory>

#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

std::string render_named_policies(const json& answer, const Style& style) {
  Table table({{"POLICY"}, {"CREATED"}, {"GROUPS"}});
  for (const json& policy : list_of(answer, "policies"))
    table.add({{text_of(policy, "name"), Tone::strong}, created_of(policy), joined_texts(list_of(policy, "groups"))});
  return table.render_or("no named policies; create one with: cairn policy create NAME FILE\n", style);
}

std::string render_named_policy(const json& policy, const Style& style) {
  return labelled("policy", style(Tone::strong, text_of(policy, "name"))) +
         labelled("groups", joined_texts(list_of(policy, "groups"))) +
         labelled("users", joined_texts(list_of(policy, "users"))) + "\n" + policy_text(policy.value("policy", ""));
}

Printed send_named_policy(const Session& session, const Noun& noun, const std::string& file, bool is_new) {
  TRY(const auto text, read_policy_file(file));
  json body = {{"policy", text}};
  if (is_new) body["name"] = noun.name();
  const auto stored = session.client.post(is_new ? "/v1/policies" : noun.path() + "/update", body);
  return show(session, stored, [is_new](const json& answer, const Style& style) {
    return fmt::format("{} policy {}\n{}", is_new ? "created" : "updated", text_of(answer, "name"),
                       warning_lines(answer, style));
  });
}

Printed send_attachment(const Session& session, const Noun& noun, const char* verb) {
  if (noun.body().size() != 1) return wrong_usage("give either --user or --group");
  return show(session, session.client.post(noun.path() + "/" + verb, noun.body()),
              [verb](const json& answer, const Style&) {
                return fmt::format("{}ed policy {}\n", verb, text_of(answer, "name"));
              });
}

}  // namespace

void add_named_policy_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "policy", "/v1/policies", "the policy's name",
      "manage the named policies that users and groups share",
      "Examples:\n  cairn policy create read-photos policy.json\n  cairn policy attach read-photos --group staff");
  noun.add("list", "list all named policies", noun.list(&render_named_policies));

  const auto file = std::make_shared<std::string>();
  const auto add_upload = [&](const char* verb, const char* help, bool is_new) {
    auto* command = noun.add_named(
        verb, help, [noun, file, is_new](Session& s) { return send_named_policy(s, noun, *file, is_new); });
    command->add_option("file", *file, "the document; - reads standard input")->required()->type_name("FILE");
  };
  const auto add_attachment = [&](const char* verb, const char* help) {
    auto* command = noun.add_named(verb, help, [noun, verb](Session& s) { return send_attachment(s, noun, verb); });
    add_member_option(*command, "--user", noun.body(), "user", "the user")->type_name("NAME");
    add_member_option(*command, "--group", noun.body(), "group", "the group")->type_name("NAME");
  };

  add_upload("create", "store a JSON document in AWS's policy language, without a Principal", true);
  noun.add_named("show", "show a policy, and who has it", noun.get(&render_named_policy));
  add_upload("update", "replace the document for all who have the policy", false);
  add_attachment("attach", "give a policy to a user or a group");
  add_attachment("detach", "take a policy from a user or a group");
  noun.add_named("remove", "remove a policy that nobody has", noun.remove(render_deleted("policy")));
}

}  // namespace cairn::cli
