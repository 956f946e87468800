// login; self show, password, key list, key create, key remove.

#include <memory>

#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

Printed print_login_token(const Session& session, const std::string& user) {
  TRY(const auto password, read_password("Password: ", false));
  return show(session, session.client.post(kLoginPath, {{"user", user}, {"password", password}}),
              saying("{}", "token"));
}

Printed change_own_password(const Session& session) {
  TRY(const auto current, read_password("Current password: ", false));
  TRY(const auto wanted, read_password("New password: ", true));
  return show(session, session.client.post("/v1/self/password", {{"password", current}, {"new_password", wanted}}),
              saying("changed your password and ended your logins; log in again"));
}

std::string render_self(const json& user, const Style& style) {
  return labelled("user", style(Tone::strong, text_of(user, "user"))) + labelled("role", text_of(user, "role")) +
         labelled("groups", joined_texts(list_of(user, "groups"))) +
         labelled("policies", joined_texts(list_of(user, "policies"))) +
         labelled("login ends", date_of(user, "expires_unix_ns"));
}

std::string render_own_keys(const json& answer, const Style& style) {
  if (list_of(answer, "keys").empty()) return "no access keys; create one with: cairn self key create\n";
  return render_keys(answer, style);
}

void add_own_key_commands(CLI::App& self, Action& chosen) {
  const Noun noun(self, chosen, "key", "/v1/self/keys", "", "create, list and remove your access keys");
  noun.add("list", "list your keys, with their expiry and last use", noun.list(&render_own_keys));

  const auto limits = std::make_shared<KeyLimits>();
  auto* create = noun.add("create", "create a key, and print its secret once", [noun, limits](Session& s) -> Printed {
    TRY(limits->add_members(noun.body()));
    return show(s, s.client.post("/v1/self/keys", noun.body()), &render_new_key);
  });
  add_member_option(*create, "--note", noun.body(), "note", "a description of the key's purpose")->type_name("TEXT");
  limits->add_options(*create);

  auto* remove = noun.add("remove", "remove one of your keys", noun.remove(render_deleted("access key")));
  remove->add_option("key", noun.name(), "the access key")->required()->type_name("KEY");
}

}  // namespace

void add_self_commands(CLI::App& app, Action& chosen) {
  const auto user = std::make_shared<std::string>();
  auto* login = app.add_subcommand("login", "read a user's password, and print a token that is valid for 12 hours");
  login->add_option("user", *user, "the user's name")->required()->type_name("USER");
  login->footer("Example:\n  export CAIRN_TOKEN=$(cairn login alice)");
  login->callback([&chosen, user] { chosen = [user](Session& s) { return print_login_token(s, *user); }; });

  const Noun noun(app, chosen, "self", "/v1/self", "", "manage your own access keys and password, after cairn login",
                  "Example:\n  cairn self key create --valid 90d --note laptop");
  noun.add("show", "show your groups and your role", noun.list(&render_self));
  noun.add("password", "change your password; standard input has the current and the new one on two lines",
           &change_own_password);
  add_own_key_commands(noun.app(), chosen);
}

}  // namespace cairn::cli
