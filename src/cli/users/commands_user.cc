// user list, create, show, update, disable, enable, remove, quota, policy.
#include <fmt/format.h>

#include "base/units.h"
#include "cli/commands.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

Table::Cell user_state(const json& user) {
  if (is_set(user, "disabled")) return {"disabled", Tone::warning};
  if (is_set(user, "suspended")) return {"suspended", Tone::warning};
  if (is_set(user, "service_account")) return {"service account"};
  if (is_set(user, "limited")) return {"limited"};
  return {is_set(user, "administrator") ? "administrator" : "enabled"};
}

std::string smb_account_text(const json& account) {
  if (account.empty()) return "";
  return fmt::format("uid {}, {}", number_of(account, "uid"),
                     is_set(account, "has_password") ? "password set" : "no password");
}

std::string user_policy_text(const json& user) {
  if (is_set(user, "has_policy")) return "yes";
  return is_set(user, "has_named_policies") ? "named" : "none";
}

std::string render_created_user(const json& user, const Style& style) {
  if (user.contains("access_key")) return render_new_key(user, style);
  return fmt::format("created service account {0}; if it needs a key: cairn key create --user {0} --valid 90d\n",
                     text_of(user, "user")) +
         warning_lines(user, style);
}

std::string render_user_state(const json& user, const Style& style) {
  return fmt::format("user {} is {}\n", text_of(user, "user"),
                     is_set(user, "disabled") ? "disabled; no gateway accepts its keys or its password" : "enabled") +
         warning_lines(user, style);
}

std::string render_removed_user(const json& answer, const Style& style) {
  std::string out = fmt::format("deleted user {} and its access keys\n", text_of(answer, "deleted"));
  for (const std::string& place : texts_of(answer, "revoked")) out += fmt::format("revoked its grants in {}\n", place);
  return out + warning_lines(answer, style);
}

void add_contact_options(CLI::App& command, json& body) {
  add_member_option(command, "--display-name", body, "display_name", "the name that S3 shows for the owner")
      ->type_name("TEXT");
  add_member_option(command, "--email", body, "email", "an address by which ACLs can name the user")
      ->type_name("ADDRESS");
}

}  // namespace

std::string render_users(const json& answer, const Style& style) {
  Table table({"USER", "STATE", right("BUCKETS"), right("OBJECTS"), right("SIZE"), "POLICY", "QUOTA"});
  for (const json& user : list_of(answer, "users")) {
    // All versions, as the quota counts them.
    const json& usage = part_of(user, "usage");
    table.add({{text_of(user, "user"), Tone::strong},
               user_state(user),
               std::to_string(list_of(user, "buckets").size()),
               usage.empty() ? "?" : std::to_string(number_of(usage, "versions")),
               usage.empty() ? "?" : format_size(number_of(usage, "version_bytes")),
               user_policy_text(user),
               quota_text(user)});
  }
  return table.render(style);
}

std::string render_user(const json& user, const Style& style) {
  const Table::Cell state = user_state(user);
  const std::string name = text_of(user, "user");
  return labelled("user", style(Tone::strong, name)) + labelled("state", style(state.tone, state.text)) +
         labelled("created", is_set(user, "administrator") ? "" : created_of(user)) +
         labelled("display name", text_of(user, "display_name")) + labelled("email", text_of(user, "email")) +
         labelled("provider", text_of(user, "provider")) + trust_lines(user) +
         labelled("groups", joined_texts(list_of(user, "groups"))) +
         labelled("policies", joined_texts(list_of(user, "policies"))) +
         labelled("login", is_set(user, "has_login") ? "yes; role: " + text_of(user, "role") : "") +
         labelled("keys", joined_texts(list_of(user, "keys"))) +
         labelled("buckets", joined_texts(list_of(user, "buckets"))) +
         labelled("SMB", smb_account_text(part_of(user, "smb"))) + usage_lines(user) +
         labelled("quota", quota_text(user)) +
         labelled("limited", is_set(user, "limited") ? "yes, to what its policy allows" : "") +
         labelled("policy", is_set(user, "has_policy") ? "yes; see cairn user policy show " + name : "none");
}

void add_user_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "user", "/v1/users", "the user's name",
                  "manage the users of S3, Swift and SMB, their quotas and policies",
                  "Examples:\n  cairn user create alice\n  cairn user quota alice --size 500GiB\n"
                  "  cairn user policy set alice policy.json\n  cairn user disable alice");

  noun.add("list", "list all users and what they store, counting all versions", noun.list(&render_users));

  json& body = noun.body();
  auto* create = noun.add_named("create", "create a user and its first access key", noun.create(&render_created_user));
  add_contact_options(*create, body);
  add_limited_flag(*create, body);
  add_member_flag(*create, "--service-account", body, "service_account",
                  "for a program: it is always limited, can't log in, and gets no first key");
  add_names_option(*create, "--group", body, "groups", "a group that it joins; can be repeated");
  add_names_option(*create, "--attach", body, "policies", "a named policy that it gets; can be repeated");
  add_member_option(*create, "--access-key", body, "access_key", "the access key; default: a random one")
      ->type_name("KEY");
  add_member_option(*create, "--secret-key", body, "secret_key",
                    "the secret key; other local users can see command-line arguments")
      ->type_name("SECRET");

  noun.add_named("show", "show a user with its keys, buckets and usage", noun.get(&render_user));

  const auto send_update = [noun](Session& s) -> Printed {
    if (noun.body().empty()) return wrong_usage("give --display-name, --email, --limited or --no-limited");
    return show(s, s.client.post(noun.path() + "/update", noun.body()), saying("updated user {}", "user"));
  };
  auto* update = noun.add_named(
      "update", "change whether a user is limited, its display name or its email address; an empty text removes one",
      send_update);
  add_contact_options(*update, body);
  add_limited_flag(*update, body);

  const auto add_switch = [&](const char* command, const char* help, bool disabled) {
    noun.add_named(command, help, [noun, disabled](Session& s) {
      const auto answer = s.client.post(noun.path() + "/update", {{"disabled", disabled}});
      if (answer && answer->contains("logs_in_as")) s.exit = Exit::error;
      return show(s, answer, &render_user_state);
    });
  };
  add_switch("disable", "refuse a user's requests on all gateways and end its logins; its buckets and keys stay", true);
  add_switch("enable", "accept a disabled user's requests again", false);
  noun.add_named("remove", "remove a user that owns no buckets, with its keys, grants, SMB password and uid",
                 noun.remove(&render_removed_user));

  add_quota_command(noun.app(), chosen);
  add_policy_commands(noun.app(), chosen,
                      "A user's policy has no Principal. It can allow access to the buckets of others, and deny access "
                      "to the user's own. A limited user has no other rights.\n\nExamples:\n  cairn user policy set "
                      "alice policy.json --limited\n"
                      "  cairn user policy show alice | cairn user policy set bob -");
}

}  // namespace cairn::cli
