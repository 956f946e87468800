// gateway list, remove.
#include <fmt/format.h>

#include <memory>

#include "cli/commands.h"

namespace cairn::cli {

std::string render_gateway_list(const json& answer, const Style& style) {
  Table table({right("GATEWAY"), "STATE", "NVME", "ISCSI", "OPTIMIZED FOR", "NODE"});
  for (const auto& gateway : list_of(answer, "gateways")) {
    const std::string state = text_of(gateway, "state");
    const std::string node = text_of(gateway, "node");
    table.add({{std::to_string(number_of(gateway, "number")), Tone::strong},
               {state, state == "serving" ? Tone::good : Tone::warning},
               text_or(gateway, "nvmf", "-"),
               text_or(gateway, "iscsi", "-"),
               fmt::format("{} of 16 path groups", list_of(gateway, "path_groups").size()),
               node.empty() ? "-" : node + (is_set(gateway, "manager") ? " (manager)" : "")});
  }
  return table.render(style);
}

void add_gateway_commands(CLI::App& app, Action& chosen) {
  auto* gateway = add_noun(
      app, "gateway", "list and remove the gateways that serve volumes to hosts",
      "The first node is gateway 1, and every node of a cluster is a gateway. To add a gateway without storage, run "
      "cairnd with its own --data and --set gateway.node=NODE:7400, on any machine.\n"
      "Hosts with multipath use the optimized gateway for each volume, and fail over to the others.");

  add_get_command(*gateway, chosen, "list", "list all gateways, including those that are offline", "/v1/gateways",
                  &render_gateway_list);

  // Written by the parser after this function has returned.
  const auto number = std::make_shared<uint16_t>();
  auto* remove = gateway->add_subcommand("remove", "remove a gateway that is permanently offline, and free its number");
  remove->add_option("number", *number, "the gateway's number")->required()->type_name("NUMBER");
  on_command(remove, chosen, [number](Session& s) {
    return show(s, s.client.remove(fmt::format("/v1/gateways/{}", *number)), [](const json& answer, const Style&) {
      return fmt::format("removed gateway {}\n", number_of(answer, "deleted"));
    });
  });
}

}  // namespace cairn::cli
