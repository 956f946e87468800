// cluster init, token, restore, rebuild-rate, upgrade; health.
#include <fmt/format.h>

#include <cstdio>
#include <memory>
#include <vector>

#include "base/blocking_backoff.h"
#include "base/health_codes.h"
#include "base/units.h"
#include "cli/backup/commands.h"
#include "cli/cluster/pools.h"
#include "cli/commands.h"
#include "cli/input.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Duration kHealthPause = milliseconds(250);

std::string seconds_text(uint64_t count) { return format_duration(seconds(static_cast<int64_t>(count))); }

std::string render_token(const json& answer, const Style& style) {
  const std::string token = text_of(answer, "join_token");
  const std::string until = local_time(seconds(static_cast<int64_t>(number_of(answer, "expires_unix_s"))).ns);
  if (!is_set(answer, "loopback")) {
    return fmt::format(
        "To add a node, put this token into a file on its machine that only the node's user can read:\n\n"
        "  {}\n\n"
        "Then run there, with that machine's address:\n\n"
        "  cairnd --data DIR --set cluster.address=IP --join @FILE\n\n"
        "The token is valid for any number of nodes until {}. Keep it secret: it gives access to all data.\n{}\n",
        token, until,
        is_set(answer, "encrypted")
            ? "Traffic between machines is encrypted, so it does not use RDMA."
            : "Traffic between machines is not encrypted, unless the nodes have srpc.tls=required.");
  }
  return fmt::format(
      "To add a node on this machine, put this token into a file that only the node's user can read:\n\n"
      "  {}\n\n"
      "Then run:\n\n"
      "  cairnd --data DIR --set ports.base=PORT --join @FILE\n\n"
      "The token is valid for any number of nodes until {}. Keep it secret: it gives access to all data.\n"
      "{}\n",
      token, until,
      style(Tone::warning,
            "This cluster listens on loopback. For nodes on other machines, restart cairnd with\n"
            "--set cluster.address=IP before any node joins, and run: cairn cluster token"));
}

std::string copying_text(const json& health) {
  const json& rebuild = part_of(health, "rebuild");
  std::string text = fmt::format("{} groups copying, {} to go", number_of(part_of(health, "groups"), "copying"),
                                 format_size(number_of(rebuild, "left_bytes")));
  if (const uint64_t eta = number_of(rebuild, "eta_seconds"); eta > 0) text += ", about " + seconds_text(eta);
  return text;
}

std::string waiting_text(const json& health) {
  const json& groups = part_of(health, "groups");
  const uint64_t total = number_of(groups, "total");
  const uint64_t lacking =
      number_of(groups, "unavailable") + std::max(number_of(groups, "degraded"), number_of(groups, "copying"));
  return fmt::format("{}  {}", bar(total - std::min(total, lacking), total, 30), copying_text(health));
}

Printed check_health(Session& session, const std::string& wait_text) {
  TRY(const auto wait, option_value("--wait", parse_duration(wait_text)));
  const system::ProgressLine progress(!session.json);
  for (BlockingBackoff backoff({kHealthPause}, wait);;) {
    const auto answer = session.client.get("/v1/health");
    // The node may be starting.
    const bool again = answer ? !is_set(*answer, "settled") : answer.error().exit == Exit::unreachable;
    if (again && answer && wait > Duration{}) progress.show(waiting_text(*answer));
    if (!again || !backoff.wait()) {
      if (answer && !is_set(*answer, "healthy")) session.exit = Exit::error;
      // Scripts rely on exit code 0 for a healthy cluster, settled or not.
      if (answer && again && is_set(*answer, "healthy") && wait > Duration{} && !session.json)
        fmt::print(stderr, "warning: --wait timed out: the cluster is healthy, but has not settled yet\n");
      return with_offsite_line(session, show(session, answer, &render_health));
    }
  }
}

Printed new_token(const Session& session, const std::string& valid_text) {
  TRY(const auto valid, option_value("--valid", parse_duration(valid_text)));
  const json body = {{"valid_seconds", (valid.ms() + 999) / 1000}};
  return show(session, session.client.post("/v1/cluster/token", body), &render_token);
}

Printed set_rebuild_rate(const Session& session, const std::string& text) {
  TRY(const auto rate, option_value("rate", parse_rate(text == "auto" ? "0" : text)));
  return show(session, session.client.post("/v1/cluster/rebuild-rate", {{"bytes_per_second", rate}}),
              [](const json& answer, const Style&) -> std::string {
                const uint64_t limit = number_of(answer, "bytes_per_second");
                if (limit == 0) return "rebuilds use the bandwidth that clients leave free\n";
                return fmt::format("each node copies at most {}/s\n", format_size(limit));
              });
}

std::string render_upgraded(const json& answer, const Style&) {
  const uint64_t format = number_of(answer, "format");
  const uint64_t before = number_of(answer, "previous_format");
  if (before == format) return fmt::format("format {} is in use already; nothing was changed\n", format);
  return fmt::format("upgraded from format {} to {}; older releases can no longer be used here\n", before, format);
}

Printed upgrade_format(const Session& session, bool force) {
  if (session.asks) {
    TRY(const auto health, session.client.get("/v1/health"));
    const json& format = part_of(health, "format");
    if (number_of(format, "current") < number_of(format, "latest") && (force || is_set(format, "can_upgrade"))) {
      TRY(confirm(
          fmt::format("There is no way back: older releases can't open the data afterwards. Upgrade to format {}?",
                      number_of(format, "latest"))));
    }
  }
  return show(session, session.client.post("/v1/cluster/upgrade", {{"force", force}}), &render_upgraded);
}

// Nothing while the latest format is in use, and all use it.
std::string format_note(const json& format) {
  const uint64_t current = number_of(format, "current");
  const uint64_t latest = number_of(format, "latest");
  if (is_set(format, "can_upgrade")) {
    return fmt::format("format {} is in use, and all nodes know format {}; to switch for good: cairn cluster upgrade\n",
                       current, latest);
  }
  if (current < latest) {
    return fmt::format("format {} is in use; format {} has to wait: {}\n", current, latest,
                       text_of(format, "obstacle"));
  }
  std::string note;
  for (const std::string& host : texts_of(format, "old_clients")) {
    note += fmt::format("a gateway process or mount on {} does not know format {}; restart it with this release\n",
                        host, current);
  }
  return note;
}

std::string render_restored(const json& answer, const Style& style) {
  return "etcd was restored from the nodes' newest cluster map. The other nodes rejoin it automatically.\n\n" +
         render_health(answer, style);
}

// Once the default pool is spread over nodes, the system group follows an index only if they have enough devices.
std::vector<std::string> system_group_warnings(const Session& session, uint64_t replicas) {
  std::vector<std::string> warnings;
  const auto pools = session.client.get("/v1/pools");
  if (!pools) return warnings;
  for (const json& pool : list_of(*pools, "pools")) {
    const uint64_t failures = number_of(part_of(pool, "tolerance"), "failures");
    if (part_of(pool, "erasure").empty() || 2 * failures + 1 <= replicas) continue;
    if (replicas >= 3) {
      warnings.push_back(fmt::format(
          "Pool '{}' now stays available without any {} devices. It needs the system group, which keeps its {} "
          "replicas, at most {} on a node. If the nodes have too few devices for that, "
          "it gets fewer; check cairn health after they have joined.",
          text_of(pool, "name"), failures, 2 * failures + 1, failures / ((replicas - 1) / 2)));
      continue;
    }
    warnings.push_back(fmt::format(
        "Pool '{}' now stays available without any {} devices; once nodes have joined, only without {}. It "
        "needs the system group, which will have {} replicas, one on each node. To restore that, with {} nodes: "
        "cairn pool set default --replicas {}",
        text_of(pool, "name"), failures, (replicas - 1) / 2, replicas, 2 * failures + 1, 2 * failures + 1));
  }
  return warnings;
}

std::vector<std::string> init_warnings(const Session& session, uint64_t replicas) {
  if (replicas <= 1) return {};
  const auto pool = session.client.get("/v1/pools/default");
  if (!pool) return {};
  if (number_of(*pool, "replicas") <= replicas) return system_group_warnings(session, replicas);
  return {fmt::format(
      "Pool 'default' goes from {0} to {1} replicas, with the bucket indexes in it. To have {0} again, with as "
      "many nodes: cairn pool set default --replicas {0}",
      number_of(*pool, "replicas"), replicas)};
}

Printed init_cluster(const Session& session, uint64_t replicas, bool trusted_network) {
  const std::vector<std::string> warnings = init_warnings(session, replicas);
  if (!session.json) {
    for (const std::string& warning : warnings) fmt::print(stderr, "{}\n", warning);
  }
  const json body = {{"replicas", replicas}, {"trusted_network", trusted_network}};
  auto answer = session.client.post("/v1/cluster/init", body);
  if (answer && answer->is_object() && !warnings.empty()) (*answer)["warnings"] = warnings;
  return show(session, answer, &render_token);
}

}  // namespace

std::string render_health(const json& answer, const Style& style) {
  const json& groups = part_of(answer, "groups");
  const auto& nodes = list_of(answer, "nodes");
  const auto up = std::ranges::count_if(nodes, [](const json& node) { return text_of(node, "state") == "up"; });
  const std::string verdict = is_set(answer, "healthy")              ? style(Tone::good, "healthy")
                              : number_of(groups, "unavailable") > 0 ? style(Tone::bad, "unavailable")
                              : number_of(groups, "degraded") > 0 || !list_of(answer, "problems").empty()
                                  ? style(Tone::warning, "degraded")
                                  : style(Tone::warning, "rebalancing");
  const uint64_t replicas = number_of(answer, "replicas");
  std::string out = fmt::format("{}: {} of {} nodes up, {} groups, {} {} by default\n", verdict, up, nodes.size(),
                                number_of(groups, "total"), replicas, replicas == 1 ? "replica" : "replicas");
  if (number_of(groups, "copying") > 0) out += copying_text(answer) + "\n";
  out += tolerance_lines(answer, style);
  out += format_note(part_of(answer, "format"));
  for (const auto& problem : list_of(answer, "problems")) {
    out += "\n" + style.line(Tone::strong, text_of(problem, "what"));
    if (const uint64_t since = number_of(problem, "since_seconds"); since > 0) {
      out += fmt::format("  since  {} ago\n", seconds_text(since));
    }
    out += fmt::format("  risk   {}\n  do     {}\n", text_of(problem, "danger"), text_of(problem, "cure"));
    // A single replica has no quorum to lose. The problem of its device or node names the page.
    const std::string code = text_of(problem, "code");
    if (code == health_code::kGroupsUnavailable && replicas == 1) continue;
    if (const std::string_view page = health_code::meaning_of(code).page; !page.empty())
      out += fmt::format("  see    docs/{}.md\n", page);
  }
  return out;
}

void add_cluster_commands(CLI::App& app, Action& chosen) {
  struct Arguments {
    uint64_t replicas = 3;
    std::string valid = "24h";
    std::string rate;
    std::string wait = "0";
    bool force = false;
    bool trusted_network = false;
  };
  const auto given = std::make_shared<Arguments>();

  auto* health = app.add_subcommand("health", "show the cluster's problems, their risks and how to fix them");
  health->add_option("--wait", given->wait, "wait up to this long for the cluster to be healthy, with no data moving")
      ->type_name("TIME");
  health->footer(
      "The exit code is 0 when every group has all its replicas, in sync, on nodes that are up, no copy is\n"
      "known to be bad and no requests to fail; else 1.");
  on_command(health, chosen, [given](Session& s) { return check_health(s, given->wait); });

  auto* cluster = add_noun(app, "cluster", "form and manage a cluster");
  auto* init = cluster->add_subcommand("init", "make this node the first of a cluster, and print a join token");
  init->add_option("--replicas", given->replicas,
                   "number of copies of all data, each on a different node (3); 2 tolerate no failure")
      ->type_name("N");
  init->add_flag("--trusted-network", given->trusted_network,
                 "do not encrypt TCP between machines, which saves CPU time and allows RDMA");
  init->footer("The node keeps serving clients. Its data is replicated as other nodes join.");
  on_command(init, chosen, [given](Session& s) -> Printed {
    if (given->replicas == 1) {
      TRY(scrub_before_last_copy(s, "default"));
    }
    return init_cluster(s, given->replicas, given->trusted_network);
  });

  auto* token = cluster->add_subcommand("token", "print a join token for new nodes");
  token->add_option("--valid", given->valid, "how long the token is valid (24h, at most 30d)")->type_name("TIME");
  on_command(token, chosen, [given](Session& s) { return new_token(s, given->valid); });

  auto* rate =
      cluster->add_subcommand("rebuild-rate", "limit the bandwidth that each node uses to rebuild or move replicas");
  rate->add_option("rate", given->rate, "such as 200MiB/s; auto: the bandwidth that clients leave free")->required();
  on_command(rate, chosen, [given](Session& s) { return set_rebuild_rate(s, given->rate); });

  auto* upgrade = cluster->add_subcommand("upgrade", "switch to the latest format once every node runs this release");
  upgrade->add_flag("--force", given->force, "even if gateway processes or mounts of an older release are connected");
  upgrade->footer("There is no way back: older releases can't open the data afterwards. A single node needs it too.");
  on_command(upgrade, chosen, [given](Session& s) { return upgrade_format(s, given->force); });

  auto* restore =
      cluster->add_subcommand("restore", "recreate etcd from the nodes' cluster maps after etcd's data was lost");
  restore->footer("Run it once, on any node, while more than half of the nodes are up. Stored data is not touched.");
  on_command(restore, chosen, [](Session& s) {
    return show(s, s.client.post("/v1/cluster/restore", json::object()), &render_restored);
  });
  add_recovery_commands(*cluster, chosen);
  add_rotation_command(*cluster, chosen);
}

}  // namespace cairn::cli
