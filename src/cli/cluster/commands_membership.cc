// node list, maintenance, drain, remove.
#include <fmt/format.h>

#include <memory>

#include "base/blocking_backoff.h"
#include "base/health_codes.h"
#include "base/units.h"
#include "cli/cluster/losses.h"
#include "cli/commands.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Duration kDeparturePause = milliseconds(250);
// An election, or a restart of the controller's node, takes less.
constexpr Duration kBlockedTime = seconds(30);

struct NodeArguments {
  std::string node;
  std::string length;
  bool stop = false;
  bool dead = false;
  bool lost = false;
  bool no_wait = false;
};

// With the highest format that the node knows, since that and not the version decides what works together.
std::string release_of(const json& node) {
  const uint64_t format = number_of(node, "format");
  if (format == 0) return "-";
  return fmt::format("{} (format {})", text_or(node, "version", "older"), format);
}

// Why replicas can't leave the node now, or "".
std::string obstacle_of(const json& health, const json& node) {
  for (const auto& problem : list_of(health, "problems")) {
    const std::string code = text_of(problem, "code");
    const bool keeps_copies = (code == health_code::kCopiesKept || code == health_code::kReplicaDiverged) &&
                              number_of(node, "replica_bytes") == 0 && text_of(problem, "node") == text_of(node, "id");
    const bool waits = code == health_code::kDrainWaiting && text_of(problem, "node") == text_of(node, "id");
    if (keeps_copies || waits || code == health_code::kNoPlace || code == health_code::kGroupsUnavailable ||
        code == health_code::kEtcdUnavailable || code == health_code::kSetsUnavailable ||
        code == health_code::kSetsIncomplete || code == health_code::kUnusedGroupsDown) {
      return text_of(problem, "what") + "; " + text_of(problem, "cure");
    }
  }
  return "";
}

// Until the node has no replicas, or with `removed`, is out of the cluster.
std::expected<void, Failure> follow_departure(const Session& session, const std::string& id, bool removed) {
  const system::ProgressLine progress(!session.json);
  const SystemClock clock;
  const Time began = clock.now();
  const bool is_own = text_of(session.client.get("/v1/status").value_or(json::object()), "node_id") == id;
  Time blocked_since = Time::never();
  uint64_t first = 0;
  for (BlockingBackoff backoff({kDeparturePause}, BlockingBackoff::kForever);; backoff.wait()) {
    const auto health = session.client.get("/v1/health");
    // A node stops when it is removed.
    if (!health && removed && is_own && health.error().exit == Exit::unreachable) return {};
    if (!health) return health.error();
    const auto& nodes = list_of(*health, "nodes");
    const auto node = std::find_if(nodes.begin(), nodes.end(), [&](auto& one) { return text_of(one, "id") == id; });
    if (node == nodes.end()) return {};
    const uint64_t left = number_of(*node, "replicas");
    if (left == 0 && !removed) return {};
    if (!is_set(*node, "draining")) return Failure{Exit::error, "cancelled", "the drain was stopped"};
    const std::string obstacle = obstacle_of(*health, *node);
    blocked_since = obstacle.empty() ? Time::never() : std::min(blocked_since, clock.now());
    if (clock.now() >= blocked_since + kBlockedTime) {
      return Failure{Exit::error, "unavailable",
                     fmt::format("{} replicas are still waiting to move: {}", left, obstacle)};
    }
    first = std::max(first, left);
    std::string line = fmt::format("{}  {} replicas, {} left", bar(first - left, first, 30), left,
                                   format_size(number_of(*node, "replica_bytes")));
    if (left > 0 && number_of(*node, "replica_bytes") == 0) {
      line += ", verifying the new copies";
    } else if (left > 0 && left < first) {
      const Duration eta = (clock.now() - began) / static_cast<int64_t>(first - left) * static_cast<int64_t>(left);
      line += ", about " + format_duration(eta);
    }
    progress.show(line);
  }
}

Printed depart(const Session& session, const NodeArguments& given, bool removes) {
  if (given.node.empty()) return wrong_usage("specify a node: cairn node list shows them");
  const std::string path = "/v1/nodes/" + percent_encode(given.node);
  std::string query;
  if (given.dead || given.lost) {
    TRY(const auto agreed, announce_losses(session, path));
    query = given.lost || agreed ? "?lost=true" : "?dead=true";
  }
  TRY(auto answer,
      removes ? session.client.remove(path + query) : session.client.post(path + "/drain", {{"stop", given.stop}}));
  const std::string id = text_of(answer, "id");
  const std::string name = id.substr(0, 8);
  std::string text = given.stop ? fmt::format("node {} accepts replicas again\n", name)
                                : fmt::format("node {} is being drained: cairn node list shows the progress\n", name);
  if (!given.stop && !given.no_wait) {
    TRY(follow_departure(session, id, removes));
    answer[removes ? "removed" : "drained"] = true;
    text = !removes ? fmt::format("node {0} is empty: cairn node remove {0}\n", name)
           : given.dead || given.lost
               ? fmt::format("node {} was removed; cairn health shows the rebuild, and whether it needs another node\n",
                             name)
               : fmt::format("node {} was removed and stops automatically\n", name);
  }
  if (removes) {
    text += given.dead || given.lost
                ? "Its disks are not erased, and hold the cluster's secrets. Zero or destroy them after the rebuild.\n"
                : "Before it exits it zeroes its devices, and logs the outcome for each. Its data directory keeps\n"
                  "the cluster's secrets: wipe that, and any device that the log does not report as erased.\n";
    text += "If you can't: cairn cluster rotate-keys --revoke-s3\n";
  }
  if (const uint64_t lost = number_of(answer, "lost_groups"); lost > 0) {
    text +=
        fmt::format("{} groups had no other replica and are empty now; cairn check lost names what is damaged\n", lost);
  }
  return session.json ? answer.dump(2) + "\n" : text;
}

// Until the node leads no group and is not the controller.
std::expected<void, Failure> follow_handover(const Session& session, const std::string& id) {
  for (BlockingBackoff backoff({kDeparturePause}, kBlockedTime);;) {
    TRY(const auto answer, session.client.get("/v1/nodes"));
    const auto& nodes = list_of(answer, "nodes");
    const auto node = std::find_if(nodes.begin(), nodes.end(), [&](auto& one) { return text_of(one, "id") == id; });
    if (node == nodes.end() || !is_set(*node, "maintenance"))
      return Failure{Exit::error, "cancelled", "the maintenance has already ended"};
    if (number_of(*node, "leaders") == 0 && !is_set(*node, "controller")) return {};
    if (backoff.wait()) continue;
    return Failure{
        Exit::error, "unavailable",
        "the node is in maintenance, but has not handed over all leadership; see cairn health before you stop it"};
  }
}

Printed maintain(const Session& session, const NodeArguments& given) {
  if (given.node.empty() || (given.length.empty() && !given.stop)) {
    return wrong_usage("specify a node, and either --for TIME or --stop");
  }
  TRY(const auto length, option_value("--for", parse_duration(given.stop ? "0s" : given.length)));
  const json body = given.stop ? json{{"stop", true}} : json{{"seconds", (length.ms() + 999) / 1000}};
  TRY(const auto answer, session.client.post("/v1/nodes/" + percent_encode(given.node) + "/maintenance", body));
  const std::string id = text_of(answer, "id");
  if (!given.stop && !given.no_wait) {
    TRY(follow_handover(session, id));
  }
  if (session.json) return answer.dump(2) + "\n";
  if (given.stop) return fmt::format("the maintenance of node {} has ended\n", id.substr(0, 8));
  return fmt::format(
      "node {0} is in maintenance for {1}, and {2}\nwhen the work is done: cairn node maintenance {0} --stop\n",
      id.substr(0, 8), format_duration(length), given.no_wait ? "its leaders are moving away" : "can be stopped");
}

}  // namespace

std::string render_nodes(const json& answer, const Style& style) {
  Table table({"NAME", "STATE", "ADDRESS", "RACK", "ZONE", right("REPLICAS"), right("LEADERS"), right("USED"),
               right("SIZE"), "VERSION", "NOTES"});
  for (const auto& node : list_of(answer, "nodes")) {
    const bool up = text_of(node, "state") == "up";
    std::string notes;
    for (const char* flag : {"controller", "etcd", "demoted", is_set(node, "removing") ? "removing" : "draining"}) {
      if (is_set(node, flag)) notes.append(notes.empty() ? "" : ", ").append(flag);
    }
    if (is_set(node, "maintenance")) {
      const Duration left = seconds(static_cast<int64_t>(number_of(node, "maintenance_seconds")));
      notes += fmt::format("{}maintenance ({} left)", notes.empty() ? "" : ", ", format_duration(left));
    }
    table.add({text_of(node, "name"),
               {text_of(node, "state"), up ? Tone::good : Tone::bad},
               text_of(node, "address"),
               text_or(node, "rack", "-"),
               text_or(node, "zone", "-"),
               std::to_string(number_of(node, "replicas")),
               std::to_string(number_of(node, "leaders")),
               up ? format_size(number_of(node, "used_bytes")) : "-",
               up ? format_size(number_of(node, "total_bytes")) : "-",
               release_of(node),
               notes});
  }
  return table.render(style);
}

void add_membership_commands(CLI::App& app, Action& chosen) {
  const auto given = std::make_shared<NodeArguments>();
  auto* node = add_noun(app, "node", "list, label, maintain, drain and remove the nodes of the cluster");
  add_get_command(*node, chosen, "list", "list the nodes with their state and their replica and leader counts",
                  "/v1/nodes", &render_nodes);

  auto* maintenance =
      node->add_subcommand("maintenance", "prepare a node for a stop: move its leaders away and suspend its rebuilds");
  maintenance->add_option("node", given->node, "the node's name, id or address")->required();
  maintenance->add_option("--for", given->length, "how long from now, such as 1h; at most 7d")
      ->type_name("TIME")
      ->excludes(maintenance->add_flag("--stop", given->stop, "end the maintenance now"));
  maintenance->add_flag("--no-wait", given->no_wait, "return before the leaders have moved");
  on_command(maintenance, chosen, [given](Session& s) { return maintain(s, *given); });

  auto* drain = node->add_subcommand("drain", "move all replicas off a node; it remains a gateway");
  auto* remove =
      node->add_subcommand("remove", "move all replicas off a node, and remove it from the cluster permanently");
  for (auto* command : {drain, remove}) {
    command->add_option("node", given->node, "the node's name, id or address")->required();
    command->add_flag("--no-wait", given->no_wait, "return at once; the drain continues in the background");
    on_command(command, chosen,
               [given, removes = command == remove](Session& s) { return depart(s, *given, removes); });
  }
  drain->add_flag("--stop", given->stop, "stop the drain, so that the node accepts replicas again");
  remove->add_flag(
      "--dead", given->dead,
      "the node is lost: rebuild its replicas from the others, and give up its part of pools with one replica");
  remove->add_flag("--lost", given->lost, "as --dead, and also give up what coded and replicated pools can't rebuild");
}

}  // namespace cairn::cli
