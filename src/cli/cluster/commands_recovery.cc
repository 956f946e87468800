// cluster recover, readdress.
#include <fmt/core.h>

#include <memory>
#include <vector>

#include "cli/cluster/losses.h"
#include "cli/commands.h"
#include "cli/confirm_plan.h"
#include "cli/noun.h"

namespace cairn::cli {
namespace {

std::string render_recovery_plan(const json& plan, const Style& style) {
  std::string text;
  if (is_set(plan, "needed")) {
    text = "Recovery does this, and can't be undone:\n";
  } else if (number_of(plan, "diverged_groups") == 0) {
    text = "There is nothing to recover.\n";
  }
  for (const json& node : list_of(plan, "lost_nodes")) {
    text += fmt::format("  node {} at {} is removed for good; make sure that it is off\n", text_of(node, "name"),
                        text_of(node, "address"));
  }
  text += render_losses(plan, style);
  if (is_set(plan, "restarts_etcd")) text += "  etcd restarts from this node's cluster map\n";
  if (is_set(plan, "upgrades_format"))
    text += "  the cluster format is upgraded: older releases can no longer be used here, also as gateways or mounts\n";
  if (const uint64_t count = number_of(plan, "electing_groups"); count > 0) {
    text += fmt::format(
        "{} groups have no leader, but enough replicas to elect one; check the network between the nodes.\n", count);
  }
  if (const uint64_t count = number_of(plan, "diverged_groups"); count > 0) {
    text +=
        fmt::format("{} groups have diverged, and need --keep NODE or --discard-diverged; see cairn health.\n", count);
  }
  return text;
}

std::string render_recovered(const json& /*answer*/, const Style& /*style*/) {
  return "Recovered. cairn health shows the rebuild and whether it needs nodes; cairn check lost names damaged data.\n"
         "If mounts or hypervisors use client keys, cairn client-key list shows which are suspended now.\n"
         "Check that recently revoked users, keys and tokens are still revoked, and repeat a recent key rotation.\n";
}

Printed recover_cluster(Session& session, json body) {
  TRY(const json plan, session.client.post("/v1/cluster/recover", body));
  if (!is_set(plan, "needed")) {
    if (number_of(plan, "electing_groups") + number_of(plan, "diverged_groups") > 0) session.exit = Exit::error;
    return show(session, plan, &render_recovery_plan);
  }
  const auto declined = confirm_plan(session, plan, render_recovery_plan(plan, session.style),
                                     "If the missing nodes or devices can be brought back, do that instead. Recover?");
  if (declined) return *declined;
  body["confirm"] = text_of(plan, "plan");
  return show(session, session.client.post("/v1/cluster/recover", body), &render_recovered);
}

std::string render_moved_nodes(const json& answer, const Style& /*style*/) {
  std::string text;
  for (const json& node : list_of(answer, "moved")) {
    text += fmt::format("node {} is now at {}\n", text_of(node, "name"), text_of(node, "address"));
  }
  return text.empty() ? "the cluster map has the addresses of all nodes that were found; nothing was changed\n" : text;
}

}  // namespace

void add_recovery_commands(CLI::App& cluster, Action& chosen) {
  const auto body = std::make_shared<json>(json::object());
  auto* recover = cluster.add_subcommand(
      "recover", "restart groups and etcd that have lost their quorum for good, from what is left");
  auto* keep =
      add_member_option(*recover, "--keep", *body, "keep", "where replicas have diverged, keep this node's history")
          ->type_name("NODE");
  add_member_flag(*recover, "--discard-diverged", *body, "discard_diverged",
                  "rebuild the replicas that have diverged from their groups")
      ->excludes(keep);
  recover->footer("It says what may be lost, and then asks, or needs --yes. First start every node that still works.");
  on_command(recover, chosen, [body](Session& s) { return recover_cluster(s, *body); });

  const auto addresses = std::make_shared<std::vector<std::string>>();
  auto* readdress =
      cluster.add_subcommand("readdress", "tell the cluster where its nodes are after their addresses have changed");
  readdress
      ->add_option("address", *addresses,
                   "the other nodes' new addresses or host names; the default port is this node's SRPC port")
      ->type_name("HOST[:PORT]");
  readdress->footer(
      "Start the nodes with their new cluster.address, and run this once, on any of them. Stored data is not touched.");
  on_command(readdress, chosen, [addresses](Session& s) {
    return show(s, s.client.post("/v1/cluster/readdress", {{"addresses", *addresses}}), &render_moved_nodes);
  });
}

}  // namespace cairn::cli
