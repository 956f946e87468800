// kms list, create, remove.
#include <fmt/format.h>

#include <memory>

#include "cli/commands.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

// Unlike a volume, a key doesn't show what depends on it, so scripts must agree too.
std::expected<std::string, Failure> remove_encryption_key(const Session& session, const std::string& name) {
  const std::string loss =
      fmt::format("every object that is encrypted with key '{}' unreadable for good, even a locked one", name);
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

}  // namespace

std::string render_encryption_keys(const json& answer, const Style& style) {
  if (list_of(answer, "keys").empty()) return "no encryption keys; create one with: cairn kms create NAME\n";
  Table table({{"KEY"}, {"CREATED"}});
  for (const json& key : list_of(answer, "keys")) table.add({{text_of(key, "name"), Tone::strong}, created_of(key)});
  return table.render(style);
}

void add_kms_commands(CLI::App& app, Action& chosen) {
  auto* kms = app.add_subcommand("kms", "create, list and remove the named encryption keys of SSE-KMS");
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
  add_named("create", "create a random key, which never leaves the cluster")->callback([&chosen, name] {
    chosen = [name](Session& s) {
      return show(s, s.client.post("/v1/kms/keys", {{"name", *name}}), [](const json& answer, const Style&) {
        return fmt::format("created encryption key {}\n", text_of(answer, "name"));
      });
    };
  });
  add_named("remove", "remove a key, which makes its objects unreadable for good; asks first, or needs --yes")
      ->callback([&chosen, name] { chosen = [name](Session& s) { return remove_encryption_key(s, *name); }; });
}

}  // namespace cairn::cli
