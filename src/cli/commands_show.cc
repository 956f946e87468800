// "show" of a key, snapshot, device, node, gateway, encryption key or webhook: one row of the noun's list.
#include <fmt/format.h>

#include <array>
#include <memory>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {
namespace {

struct Listed {
  const char* noun;
  const char* argument;
  // Null for devices, which have rules of their own.
  bool (*is_named)(const json& item, const std::string& name);
  std::string (*render)(const json&, const Style&);
  const char* item = nullptr;  // of a noun that is a service: what it lists, at /v1/NOUN/ITEMs
};

bool has_name(const json& item, const std::string& name) { return text_of(item, "name") == name; }

std::string item_name(const Listed& listed) {
  return listed.item != nullptr ? fmt::format("{} {}", listed.noun, listed.item) : listed.noun;
}

constexpr std::array<Listed, 7> kListed = {{
    {.noun = "kms", .argument = "NAME", .is_named = &has_name, .render = &render_encryption_keys, .item = "key"},
    {.noun = "webhook", .argument = "NAME", .is_named = &has_name, .render = &render_webhooks},
    {.noun = "key",
     .argument = "KEY",
     .is_named = [](const json& key, const std::string& name) { return text_of(key, "access_key") == name; },
     .render = &render_keys},
    {.noun = "snapshot",
     .argument = "VOLUME@SNAPSHOT",
     .is_named = [](const json& one,
                    const std::string& name) { return text_of(one, "volume") + "@" + text_of(one, "name") == name; },
     .render = &render_snapshots},
    {.noun = "device", .argument = "DEVICE", .is_named = nullptr, .render = &render_devices},
    {.noun = "node",
     .argument = "NODE",
     .is_named =
         [](const json& node, const std::string& name) {
           return text_of(node, "name") == name || text_of(node, "id") == name || text_of(node, "address") == name;
         },
     .render = &render_nodes},
    {.noun = "gateway",
     .argument = "NUMBER",
     .is_named = [](const json& gateway,
                    const std::string& name) { return std::to_string(number_of(gateway, "number")) == name; },
     .render = &render_gateway_list},
}};

AdminClient::Answer find_listed(const Session& session, const Listed& listed, const std::string& plural,
                                const std::string& name) {
  if (listed.is_named == nullptr) return find_device(session, name);
  TRY(auto all,
      session.client.get(listed.item != nullptr ? fmt::format("/v1/{}/{}", listed.noun, plural) : "/v1/" + plural));
  for (const json& item : list_of(all, plural.c_str())) {
    if (listed.is_named(item, name)) return item;
  }
  return Failure{
      .exit = Exit::not_found,
      .code = "not_found",
      .message = fmt::format("there is no {} '{}': cairn {} list shows them", item_name(listed), name, listed.noun)};
}

Printed show_listed(const Session& session, const Listed& listed, const std::string& name) {
  const std::string plural = std::string(listed.item != nullptr ? listed.item : listed.noun) + "s";
  const auto item = find_listed(session, listed, plural, name);
  if (!item || session.json) return show(session, item, listed.render);
  return show(session, json{{plural, json::array({*item})}}, listed.render);
}

}  // namespace

void add_show_commands(CLI::App& app, Action& chosen) {
  const auto name = std::make_shared<std::string>();
  for (const Listed& listed : kListed) {
    auto* command =
        app.get_subcommand(listed.noun)->add_subcommand("show", fmt::format("show one {}", item_name(listed)));
    command->add_option("name", *name, "as in the list")->required()->type_name(listed.argument);
    on_command(command, chosen, [name, &listed](Session& session) { return show_listed(session, listed, *name); });
  }
}

}  // namespace cairn::cli
