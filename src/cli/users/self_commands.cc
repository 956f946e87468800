// login; self show, password, key list, key create, key remove.
#include <fmt/format.h>

#include <memory>

#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

std::expected<std::string, Failure> print_login_token(const Session& session, const std::string& user) {
  const auto password = read_password("Password: ", false);
  if (!password) return std::unexpected(password.error());
  return show(session, session.client.post(kLoginPath, {{"user", user}, {"password", *password}}),
              [](const json& answer, const Style&) { return text_of(answer, "token") + "\n"; });
}

std::expected<std::string, Failure> change_own_password(const Session& session) {
  const auto current = read_password("Current password: ", false);
  if (!current) return std::unexpected(current.error());
  const auto wanted = read_password("New password: ", true);
  if (!wanted) return std::unexpected(wanted.error());
  return show(session, session.client.post("/v1/self/password", {{"password", *current}, {"new_password", *wanted}}),
              [](const json&, const Style&) { return "changed your password and ended your logins; log in again\n"; });
}

std::string render_self(const json& user, const Style& style) {
  return labelled("user", style(Tone::strong, text_of(user, "user"))) + labelled("role", text_of(user, "role")) +
         labelled("groups", joined_texts(list_of(user, "groups"))) +
         labelled("policies", joined_texts(list_of(user, "policies"))) +
         labelled("login ends", local_time(static_cast<int64_t>(number_of(user, "expires_unix_ns"))));
}

std::string render_own_keys(const json& answer, const Style& style) {
  if (list_of(answer, "keys").empty()) return "no access keys; create one with: cairn self key create\n";
  return render_keys(answer, style);
}

void add_own_key_commands(CLI::App& self, Action& chosen) {
  auto* key = self.add_subcommand("key", "create, list and remove your access keys");
  key->require_subcommand(1);
  key->add_subcommand("list", "list your keys, with their expiry and last use")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/self/keys"), &render_own_keys); };
  });

  const auto body = std::make_shared<json>(json::object());
  const auto limits = std::make_shared<KeyLimits>();
  auto* create = key->add_subcommand("create", "create a key, and print its secret once");
  add_member_option(*create, "--note", *body, "note", "a description of the key's purpose")->type_name("TEXT");
  limits->add_options(*create);
  create->callback([&chosen, body, limits] {
    chosen = [body, limits](Session& s) -> std::expected<std::string, Failure> {
      if (const auto added = limits->add_members(*body); !added) return std::unexpected(added.error());
      return show(s, s.client.post("/v1/self/keys", *body), &render_new_key);
    };
  });

  const auto name = std::make_shared<std::string>();
  auto* remove = key->add_subcommand("remove", "remove one of your keys");
  remove->add_option("key", *name, "the access key")->required()->type_name("KEY");
  remove->callback([&chosen, name] {
    chosen = [name](Session& s) {
      return show(s, s.client.remove("/v1/self/keys/" + percent_encode(*name)), [](const json& answer, const Style&) {
        return fmt::format("deleted access key {}\n", text_of(answer, "deleted"));
      });
    };
  });
}

}  // namespace

void add_self_commands(CLI::App& app, Action& chosen) {
  const auto user = std::make_shared<std::string>();
  auto* login = app.add_subcommand("login", "read a user's password, and print a token that is valid for 12 hours");
  login->add_option("user", *user, "the user's name")->required()->type_name("USER");
  login->footer("Example:\n  export CAIRN_TOKEN=$(cairn login alice)");
  login->callback([&chosen, user] { chosen = [user](Session& s) { return print_login_token(s, *user); }; });

  auto* self = app.add_subcommand("self", "manage your own access keys and password, after cairn login");
  self->require_subcommand(1);
  self->footer("Example:\n  cairn self key create --valid 90d --note laptop");
  self->add_subcommand("show", "show your groups and your role")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/self"), &render_self); };
  });
  self->add_subcommand("password", "change your password; standard input has the current and the new one on two lines")
      ->callback([&chosen] { chosen = &change_own_password; });
  add_own_key_commands(*self, chosen);
}

}  // namespace cairn::cli
