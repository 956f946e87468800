// key list, create, delete.
#include <fmt/format.h>

#include <memory>

#include "cli/commands.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

std::string rights_of_key(const json& key) {
  if (is_set(key, "restricted")) {
    return "This key is restricted: it has only the access that is public or that a Swift ACL grants to it.\n";
  }
  if (!text_of(key, "policy").empty()) return "This key has only those of its user's rights that its policy allows.\n";
  if (text_of(key, "user") != "admin") return "";
  return "This key belongs to the administrator and can do everything in every bucket.\n"
         "For a key with fewer rights, run cairn user create NAME, or add --user NAME.\n";
}

}  // namespace

std::string render_new_key(const json& answer, const Style& style) {
  const std::string expires = date_or(answer, "expires_unix_ns", "");
  return fmt::format(
      "user        {}\naccess key  {}\nsecret key  {}\n{}\n{}\n{}{}", text_of(answer, "user"),
      style(Tone::strong, text_of(answer, "access_key")), style(Tone::strong, text_of(answer, "secret_key")),
      expires.empty() ? "" : "expires     " + expires + "\n", style(Tone::faint, "The secret is shown only once."),
      rights_of_key(answer), warning_lines(answer, style));
}

std::string render_keys(const json& answer, const Style& style) {
  Table table({"ACCESS KEY", "USER", "CREATED", "EXPIRES", "LAST USED", "NOTE"});
  for (const auto& key : list_of(answer, "keys")) {
    table.add({{text_of(key, "access_key"), Tone::strong},
               text_of(key, "user") + (is_set(key, "restricted") ? " (restricted)" : "") +
                   (text_of(key, "policy").empty() ? "" : " (with a policy)"),
               created_of(key),
               is_set(key, "expired") ? Table::Cell("expired", Tone::warning)
                                      : Table::Cell(date_or(key, "expires_unix_ns", "never")),
               date_or(key, "last_used_unix_ns", "-"),
               text_of(key, "note")});
  }
  return table.render_or("no access keys; create one with: cairn key create --user NAME\n", style);
}

void add_key_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "key", "/v1/keys", "the access key", "create, list and remove access keys for S3 clients",
      "Examples:\n  cairn key create --user alice --note 'backups of host a'\n  cairn --json key create --user alice | "
      "jq -r "
      ".secret_key\n"
      "  cairn key remove CAXXXXXXXXXXXXXXXXXX");

  noun.add("list", "list all access keys, without their secrets", noun.list(&render_keys));

  struct Values {
    std::string access_key;
    std::string secret_key;
    std::string note;
    bool restricted = false;
    json user = json::object();
    KeyLimits limits;
  };
  const auto values = std::make_shared<Values>();
  auto* create =
      noun.app().add_subcommand("create", "create an access key; the key and the secret are random unless given");
  create->add_option("--access-key", values->access_key, "the access key")->type_name("KEY");
  create->add_option("--secret-key", values->secret_key, "the secret key")->type_name("SECRET");
  create->add_option("--note", values->note, "a description of the key's purpose")->type_name("TEXT");
  add_member_option(*create, "--user", values->user, "user",
                    "whose key it is (required); a key of the user admin can do everything")
      ->type_name("NAME");
  create->add_flag("--restricted", values->restricted,
                   "the key has none of the user's rights, only those that Swift ACLs grant to it");
  values->limits.add_options(*create);
  on_command(create, chosen, [values](Session& s) -> Printed {
    json body = values->user;
    TRY(values->limits.add_members(body));
    if (values->restricted) body["restricted"] = true;
    if (!values->access_key.empty()) body["access_key"] = values->access_key;
    if (!values->secret_key.empty()) body["secret_key"] = values->secret_key;
    if (!values->note.empty()) body["note"] = values->note;
    return show(s, s.client.post("/v1/keys", body), &render_new_key);
  });

  noun.add_named("remove", "remove an access key; no gateway accepts it afterwards",
                 noun.remove(saying("deleted access key {}", "deleted")), "key", "KEY");
}

}  // namespace cairn::cli
