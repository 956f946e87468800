// kms list, create, rotate, restrict, remove.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "cli/commands.h"
#include "cli/encryption/commands.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

// Unlike a volume, a key doesn't show what depends on it, so scripts must agree too.
std::expected<std::string, Failure> remove_encryption_key(const Session& session, const std::string& name) {
  const std::string loss = fmt::format(
      "every object that is encrypted with key '{}' unreadable for good, even a locked one, but not its replicas at a "
      "remote",
      name);
  if (session.asks) {
    const auto agreed = confirm(fmt::format("This makes {}. Remove the key?", loss));
    if (!agreed) return std::unexpected(agreed.error());
  } else if (!session.agreed) {
    return std::unexpected(
        Failure{Exit::usage, "invalid_argument", fmt::format("this would make {}; add --yes to confirm", loss)});
  }
  return show(session, session.client.remove("/v1/kms/keys/" + percent_encode(name)),
              [](const json& answer, const Style&) {
                return fmt::format("deleted encryption key {}\n", text_of(answer, "deleted"));
              });
}

std::string encryption_key_users(const json& key) {
  if (!key.contains("groups")) return "everyone";
  std::string text = "admin";
  for (const json& group : list_of(key, "groups")) text.append(", group ").append(group.get<std::string>());
  return text;
}

void add_key_restrict_command(CLI::App& kms, Action& chosen) {
  const auto body = std::make_shared<json>(json::object());
  const auto groups = std::make_shared<std::vector<std::string>>();
  auto* command = kms.add_subcommand("restrict", "set the groups that may read and write objects with a key");
  add_member_option(*command, "name", *body, "name", "the key's name")->required()->type_name("NAME");
  command->add_option("--group", *groups, "its members may use the key; can be repeated")
      ->allow_extra_args(false)
      ->type_name("GROUP");
  command->add_flag_callback("--everyone", [body] { (*body)["everyone"] = true; }, "end the restriction");
  command->callback([&chosen, body, groups] {
    (*body)["groups"] = *groups;
    chosen = [body](Session& s) {
      return show(s, s.client.post("/v1/kms/restrict", *body), [](const json& answer, const Style&) {
        return fmt::format("encryption key {} may be used by {}\n", text_of(answer, "name"),
                           encryption_key_users(answer));
      });
    };
  });
}

}  // namespace

std::string render_encryption_keys(const json& answer, const Style& style) {
  if (list_of(answer, "keys").empty()) return "no encryption keys; create one with: cairn kms create NAME\n";
  Table table({{"KEY"}, {"CREATED"}, {"VERSIONS"}, {"USERS"}});
  for (const json& key : list_of(answer, "keys"))
    table.add({{text_of(key, "name"), Tone::strong},
               created_of(key),
               std::to_string(std::max<uint64_t>(number_of(key, "versions"), 1)),
               encryption_key_users(key)});
  return table.render(style);
}

void add_kms_commands(CLI::App& app, Action& chosen) {
  auto* kms = app.add_subcommand("kms", "manage the master keys of SSE-KMS and SSE-S3, and their key server");
  kms->require_subcommand(1);
  kms->footer(
      "Examples:\n  cairn kms create payroll\n"
      "  aws s3 cp report.pdf s3://documents/ --sse aws:kms --sse-kms-key-id payroll");

  kms->add_subcommand("list", "list the names of all keys")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/kms/keys"), &render_encryption_keys); };
  });

  const auto name = std::make_shared<std::string>();
  const auto add_named = [&](const char* command, const char* help) {
    auto* sub = kms->add_subcommand(command, help);
    sub->add_option("name", *name, "the key's name")->required()->type_name("NAME");
    return sub;
  };
  add_named("create", "create a random key, which can't be exported")->callback([&chosen, name] {
    chosen = [name](Session& s) {
      return show(s, s.client.post("/v1/kms/keys", {{"name", *name}}), [](const json& answer, const Style&) {
        return fmt::format("created encryption key {}\n", text_of(answer, "name"));
      });
    };
  });
  add_named("remove", "remove a key, which makes its objects unreadable for good; asks first, or needs --yes")
      ->callback([&chosen, name] { chosen = [name](Session& s) { return remove_encryption_key(s, *name); }; });

  const auto sse_s3 = std::make_shared<bool>(false);
  auto* rotate = kms->add_subcommand("rotate", "add a version of a key, which new objects then use");
  rotate->add_option("name", *name, "the key's name")->type_name("NAME");
  rotate->add_flag("--sse-s3", *sse_s3, "rotate the key of SSE-S3");
  rotate->callback([&chosen, name, sse_s3] {
    chosen = [name, sse_s3](Session& s) {
      return show(s, s.client.post("/v1/kms/rotate", {{"name", *name}, {"sse_s3", *sse_s3}}),
                  [](const json& answer, const Style&) {
                    return fmt::format("new objects use version {}; existing ones keep theirs\n",
                                       number_of(answer, "versions"));
                  });
    };
  });
  add_key_restrict_command(*kms, chosen);
  add_key_server_commands(*kms, chosen);
}

}  // namespace cairn::cli
