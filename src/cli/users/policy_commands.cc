// policy list, create, show, update, attach, detach, remove.
#include <fmt/format.h>

#include <memory>

#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

struct NamedPolicyOptions {
  std::string name;
  std::string file;
  json holder = json::object();

  std::string path() const { return "/v1/policies/" + percent_encode(name); }
};

std::string render_named_policies(const json& answer, const Style& style) {
  if (list_of(answer, "policies").empty()) return "no named policies; create one with: cairn policy create NAME FILE\n";
  Table table({{"POLICY"}, {"CREATED"}, {"GROUPS"}});
  for (const json& policy : list_of(answer, "policies"))
    table.add({{text_of(policy, "name"), Tone::strong}, created_of(policy), joined_texts(list_of(policy, "groups"))});
  return table.render(style);
}

std::string render_named_policy(const json& policy, const Style& style) {
  return labelled("policy", style(Tone::strong, text_of(policy, "name"))) +
         labelled("groups", joined_texts(list_of(policy, "groups"))) +
         labelled("users", joined_texts(list_of(policy, "users"))) + "\n" + policy_text(policy.value("policy", ""));
}

std::expected<std::string, Failure> send_named_policy(const Session& session, const NamedPolicyOptions& options,
                                                      bool is_new) {
  const auto text = read_policy_file(options.file);
  if (!text) return std::unexpected(text.error());
  json body = {{"policy", *text}};
  if (is_new) body["name"] = options.name;
  const auto stored = session.client.post(is_new ? "/v1/policies" : options.path() + "/update", body);
  return show(session, stored, [is_new](const json& answer, const Style& style) {
    return fmt::format("{} policy {}\n{}", is_new ? "created" : "updated", text_of(answer, "name"),
                       warning_lines(answer, style));
  });
}

std::expected<std::string, Failure> send_attachment(const Session& session, const NamedPolicyOptions& options,
                                                    const char* verb) {
  if (options.holder.size() != 1)
    return std::unexpected(Failure{Exit::usage, "invalid_argument", "give either --user or --group"});
  return show(session, session.client.post(options.path() + "/" + verb, options.holder),
              [verb](const json& answer, const Style&) {
                return fmt::format("{}ed policy {}\n", verb, text_of(answer, "name"));
              });
}

}  // namespace

void add_named_policy_commands(CLI::App& app, Action& chosen) {
  auto* policy = app.add_subcommand("policy", "manage the named policies that users and groups share");
  policy->require_subcommand(1);
  policy->footer(
      "Examples:\n  cairn policy create read-photos policy.json\n  cairn policy attach read-photos --group staff");
  policy->add_subcommand("list", "list all named policies")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/policies"), &render_named_policies); };
  });

  const auto options = std::make_shared<NamedPolicyOptions>();
  const auto add = [&](const char* verb, const char* help, const Action& action) {
    auto* command = policy->add_subcommand(verb, help);
    command->add_option("name", options->name, "the policy's name")->required()->type_name("NAME");
    return command->callback([&chosen, action] { chosen = action; });
  };
  const auto add_upload = [&](const char* verb, const char* help, bool is_new) {
    auto* command = add(verb, help, [options, is_new](Session& s) { return send_named_policy(s, *options, is_new); });
    command->add_option("file", options->file, "the document; - reads standard input")->required()->type_name("FILE");
  };
  const auto add_attachment = [&](const char* verb, const char* help) {
    auto* command = add(verb, help, [options, verb](Session& s) { return send_attachment(s, *options, verb); });
    add_member_option(*command, "--user", options->holder, "user", "the user")->type_name("NAME");
    add_member_option(*command, "--group", options->holder, "group", "the group")->type_name("NAME");
  };

  add_upload("create", "store a JSON document in AWS's policy language, without a Principal", true);
  add("show", "show a policy, and who has it",
      [options](Session& s) { return show(s, s.client.get(options->path()), &render_named_policy); });
  add_upload("update", "replace the document for all who have the policy", false);
  add_attachment("attach", "give a policy to a user or a group");
  add_attachment("detach", "take a policy from a user or a group");
  add("remove", "remove a policy that nobody has", [options](Session& s) {
    return show(s, s.client.remove(options->path()), [](const json& answer, const Style&) {
      return fmt::format("deleted policy {}\n", text_of(answer, "deleted"));
    });
  });
}

}  // namespace cairn::cli
