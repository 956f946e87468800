// address list, add, remove.
#include <fmt/format.h>

#include <memory>

#include "base/typed_text.h"
#include "cli/files/file_systems.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

std::string render_addresses(const json& answer, const Style& style) {
  if (list_of(answer, "addresses").empty()) return "no floating addresses; add one with: cairn address add ADDRESS\n";
  Table table({"ADDRESS", "NODE", right("CONNECTIONS")});
  bool all_held = true;
  for (const json& one : list_of(answer, "addresses")) {
    const std::string node = text_of(one, "node").substr(0, 8);
    const std::string name = text_of(one, "node_name");
    all_held &= !node.empty();
    table.add({{text_of(one, "address"), Tone::strong},
               node.empty()   ? "none"
               : name == node ? name
                              : fmt::format("{} ({})", name, node),
               std::to_string(number_of(one, "connections"))});
  }
  return table.render(style) + (all_held ? "" : "If no node takes an address within seconds, their logs say why.\n");
}

}  // namespace

void add_address_commands(CLI::App& app, Action& chosen) {
  auto* address = add_noun(
      app, "address", "manage floating addresses, which move when their node fails",
      "When a node dies, NFS clients of a floating address go on, and SMB clients reconnect. Add one for each node to\n"
      "spread the load. The nodes need listen.nfs=0.0.0.0, for SMB also listen.smb=0.0.0.0, CAP_NET_ADMIN and\n"
      "CAP_NET_RAW.\n\n"
      "Examples:\n  cairn address add 192.0.2.100\n  mount -t nfs 192.0.2.100:/projects /mnt/projects");
  const auto typed = std::make_shared<std::string>();
  const auto add = [&](const char* verb, const char* help, auto action) {
    auto* command = address->add_subcommand(verb, help);
    command->add_option("address", *typed, "an IPv4 or IPv6 address")->required()->type_name("ADDRESS");
    on_command(command, chosen, [typed, action](Session& s) { return action(s, std::string(trim_blanks(*typed))); });
  };
  add_get_command(*address, chosen, "list", "list the floating addresses and their nodes", "/v1/addresses",
                  &render_addresses);
  add("add", "add an unused address of the nodes' network", [](const Session& s, const std::string& text) {
    return show(s, s.client.post("/v1/addresses", {{"address", text}}),
                saying("added {}; a node takes it within seconds, see 'cairn address list'", "address"));
  });
  add("remove", "remove one; clients that have mounted it hang", [](const Session& s, const std::string& text) {
    return show(s, s.client.remove("/v1/addresses/" + percent_encode(text)),
                saying("removed floating address {}", "deleted"));
  });
}

}  // namespace cairn::cli
