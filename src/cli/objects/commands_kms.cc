// kms list, create, rotate, restrict, remove.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "cli/commands.h"
#include "cli/encryption/commands.h"
#include "cli/input.h"
#include "cli/noun.h"

namespace cairn::cli {
namespace {

// Unlike a volume, a key doesn't show what depends on it, so scripts must agree too.
Printed remove_encryption_key(Session& session, const Noun& noun) {
  const std::string loss = fmt::format(
      "every object that is encrypted with key '{}' unreadable for good, even a locked one, but not its replicas at a "
      "remote",
      noun.name());
  if (session.asks) {
    TRY(confirm(fmt::format("This makes {}. Remove the key?", loss)));
  } else if (!session.agreed) {
    return wrong_usage(fmt::format("this would make {}; add --yes to confirm", loss));
  }
  return noun.remove(render_deleted("encryption key"))(session);
}

std::string encryption_key_users(const json& key) {
  if (!key.contains("groups")) return "everyone";
  std::string text = "admin";
  for (const json& group : list_of(key, "groups")) text.append(", group ").append(group.get<std::string>());
  return text;
}

void add_key_restrict_command(const Noun& noun) {
  const auto groups = std::make_shared<std::vector<std::string>>();
  auto* command = noun.add_named(
      "restrict", "set the groups that may read and write objects with a key", [noun, groups](Session& s) {
        noun.body()["name"] = noun.name();
        noun.body()["groups"] = *groups;
        return show(s, s.client.post("/v1/kms/restrict", noun.body()), [](const json& answer, const Style&) {
          return fmt::format("encryption key {} may be used by {}\n", text_of(answer, "name"),
                             encryption_key_users(answer));
        });
      });
  command->add_option("--group", *groups, "its members may use the key; can be repeated")
      ->allow_extra_args(false)
      ->type_name("GROUP");
  add_member_flag(*command, "--everyone", noun.body(), "everyone", "end the restriction");
}

}  // namespace

std::string render_encryption_keys(const json& answer, const Style& style) {
  Table table({{"KEY"}, {"CREATED"}, {"VERSIONS"}, {"USERS"}});
  for (const json& key : list_of(answer, "keys"))
    table.add({{text_of(key, "name"), Tone::strong},
               created_of(key),
               std::to_string(std::max<uint64_t>(number_of(key, "versions"), 1)),
               encryption_key_users(key)});
  return table.render_or("no encryption keys; create one with: cairn kms create NAME\n", style);
}

void add_kms_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "kms", "/v1/kms/keys", "the key's name",
                  "manage the master keys of SSE-KMS and SSE-S3, and their key server",
                  "Examples:\n  cairn kms create payroll\n"
                  "  aws s3 cp report.pdf s3://documents/ --sse aws:kms --sse-kms-key-id payroll");

  noun.add("list", "list the names of all keys", noun.list(&render_encryption_keys));
  noun.add_named("create", "create a random key, which can't be exported",
                 noun.create(saying("created encryption key {}", "name")));
  noun.add_named("remove", "remove a key, which makes its objects unreadable for good; asks first, or needs --yes",
                 [noun](Session& s) { return remove_encryption_key(s, noun); });

  const auto sse_s3 = std::make_shared<bool>(false);
  auto* rotate = noun.add("rotate", "add a version of a key, which new objects then use", [noun, sse_s3](Session& s) {
    const auto rotated = s.client.post("/v1/kms/rotate", {{"name", noun.name()}, {"sse_s3", *sse_s3}});
    return show(s, rotated, [](const json& answer, const Style&) {
      return fmt::format("new objects use version {}; existing ones keep theirs\n", number_of(answer, "versions"));
    });
  });
  rotate->add_option("name", noun.name(), "the key's name")->type_name("NAME");
  rotate->add_flag("--sse-s3", *sse_s3, "rotate the key of SSE-S3");
  add_key_restrict_command(noun);
  add_key_server_commands(noun.app(), chosen);
}

}  // namespace cairn::cli
