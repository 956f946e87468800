// check scrub: everything on the devices against its checksum.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <utility>
#include <vector>

#include "base/units.h"
#include "cli/cluster/other_nodes.h"
#include "cli/commands.h"
#include "cli/follow.h"
#include "cli/input.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kPagesToName = 8;

std::string progress(const json& answer) {
  const uint64_t checked = number_of(answer, "checked_bytes");
  const uint64_t total = number_of(answer, "total_bytes");
  std::string text = fmt::format("{}  {} of {}", bar(checked, total, 30), format_size(checked), format_size(total));
  if (const uint64_t left = number_of(answer, "seconds_left"); left > 0) {
    text += fmt::format(", {} left", format_duration(seconds(static_cast<int64_t>(left))));
  }
  if (const uint64_t groups = number_of(answer, "parity_groups_left"); groups > 0 && checked == total)
    text += fmt::format(", checking parity: {} {} left", groups, groups == 1 ? "group" : "groups");
  return text;
}

std::string pages_of(const json& chunk) {
  std::string text;
  size_t named = 0;
  for (const auto& page : list_of(chunk, "pages")) {
    if (!page.is_number_unsigned()) continue;
    if (named++ == kPagesToName) return text + " ...";
    text += fmt::format("{}{}", text.empty() ? "" : " ", page.get<uint64_t>());
  }
  return text;
}

bool is_under_way(const json& answer) { return is_set(answer, "asked"); }

std::string state_of_scrub(const json& answer) {
  if (is_set(answer, "finished"))
    return fmt::format("finished   {} verified\n", format_size(number_of(answer, "checked_bytes")));
  if (!is_under_way(answer) && !text_of(answer, "parity_incomplete").empty())
    return "not finished: the parity check is incomplete: " + text_of(answer, "parity_incomplete") + "\n";
  if (answer.contains("finished")) return "not finished: some devices were not read completely; see cairn status\n";
  if (is_under_way(answer)) return fmt::format("this pass  {}\n", progress(answer));
  if (number_of(answer, "missing_shards") > 0)
    return "not finished: a missing device can't be read; see cairn status\n";
  std::string out = number_of(answer, "passes") > 0 ? "last pass  finished\n" : "last pass  none yet\n";
  if (const uint64_t left = number_of(answer, "seconds_left"); left > 0) {
    out += fmt::format("next pass  runs slowly in the background, and ends in {}\n",
                       format_duration(seconds(static_cast<int64_t>(left))));
  }
  return out;
}

// Until no pass that was asked for is under way. On a terminal the progress is shown meanwhile.
AdminClient::Answer follow(Session& session, const std::string& node, AdminClient::Answer answer) {
  const system::ProgressLine line(true);
  const uint64_t passes = answer ? number_of(*answer, "passes") : 0;
  answer = follow_status(session.client, path_at(node, "/check/scrub"), milliseconds(500), std::move(answer),
                         [&line](const nlohmann::json& status) {
                           if (is_under_way(status)) line.show(progress(status));
                           return is_under_way(status);
                         });
  if (!answer) return answer;
  TRY(const auto status, session.client.get(path_at(node, "/status")));
  // A shard that has failed, or whose device is missing, reads nothing.
  const auto works = [](const json& device) { return text_of(device, "health") == "ok"; };
  const bool finished = number_of(*answer, "passes") > passes && text_of(*answer, "parity_incomplete").empty() &&
                        std::ranges::all_of(list_of(status, "devices"), works);
  // By now the node reports on the next background pass.
  answer->update({{"finished", finished}, {"seconds_left", 0}});
  if (finished) (*answer)["checked_bytes"] = number_of(*answer, "total_bytes");
  return answer;
}

struct ScrubOptions {
  bool status = false;
  bool background = false;
  bool all = false;
  std::string node;

  bool waits() const { return !status && !background; }
};

AdminClient::Answer begin_scrub(const Session& session, const ScrubOptions& options, const std::string& node) {
  const std::string path = path_at(node, "/check/scrub");
  return options.status ? session.client.get(path) : session.client.post(path, json::object());
}

// Of a pass that was waited for. Empty: all data was read, and is intact.
std::string scrub_failure(const json& answer) {
  if (number_of(answer, "damaged_pages") > 0 || !list_of(answer, "damaged_metadata").empty()) return "damaged";
  if (number_of(answer, "parity_mismatches") > 0) return "damaged";
  return is_set(answer, "finished") ? "" : "unavailable";
}

std::string render_scrubs(const json& answer, const Style& style) {
  std::string out;
  for (const json& node : list_of(answer, "nodes")) {
    out += (out.empty() ? "" : "\n") + style.line(Tone::strong, "node " + text_of(node, "node"));
    out += node.contains("error") ? style.line(Tone::bad, text_of(node, "error")) : render_scrub(node, style);
  }
  return out;
}

std::expected<std::string, Failure> scrub_all(Session& session, const ScrubOptions& options) {
  TRY(const auto nodes, session.client.get("/v1/nodes"));
  std::vector<std::pair<std::string, AdminClient::Answer>> begun;
  for (const json& node : list_of(nodes, "nodes")) {
    begun.emplace_back(text_of(node, "name"), begin_scrub(session, options, text_of(node, "name")));
  }
  json results = json::array();
  for (auto& [node, answer] : begun) {
    if (options.waits()) answer = follow(session, node, std::move(answer));
    if (!answer || (options.waits() && !scrub_failure(*answer).empty())) session.exit = Exit::error;
    results.emplace_back(answer ? *answer : json{{"error", answer.error().message}})["node"] = node;
  }
  return show(session, json{{"nodes", std::move(results)}}, &render_scrubs);
}

void announce_following_pools(const Session& session) {
  const auto pools = session.client.get("/v1/pools");
  if (!pools) return;
  for (const json& pool : list_of(*pools, "pools")) {
    if (!is_set(pool, "follows_default") || number_of(pool, "replicas") <= 1) continue;
    fmt::print(stderr,
               "Pool '{0}' follows 'default', and goes down to one copy too. For a count of its own: cairn pool set "
               "{0} --replicas {1}\n",
               text_of(pool, "name"), number_of(pool, "replicas"));
  }
}

}  // namespace

std::string render_scrub(const json& answer, const Style& style) {
  const uint64_t damaged = number_of(answer, "damaged_pages");
  std::string out = state_of_scrub(answer) +
                    fmt::format("passes     {}\nrepaired   {} pages\ncorrupt    {}\n", number_of(answer, "passes"),
                                number_of(answer, "repaired_pages"),
                                style(damaged == 0 ? Tone::good : Tone::bad, fmt::format("{} pages", damaged)));
  if (is_set(answer, "finished") && answer.contains("metadata_bytes")) {
    out += fmt::format("metadata   {} verified\n", format_size(number_of(answer, "metadata_bytes")));
  }
  if (const uint64_t wrong = number_of(answer, "parity_mismatches"); wrong > 0) {
    out += "parity     " +
           style.line(Tone::bad, fmt::format("{} or more fragments do not match; see cairn health", wrong));
  }
  for (const std::string& file : texts_of(answer, "damaged_metadata")) out += fmt::format("metadata   {}\n", file);
  const json& chunks = list_of(answer, "damaged");
  if (chunks.empty()) return out;
  Table table({right("SHARD"), "CHUNK", "PAGES"});
  for (const auto& chunk : chunks) {
    table.add({std::to_string(number_of(chunk, "shard")), text_of(chunk, "chunk"), pages_of(chunk)});
  }
  return out + "\n" + table.render(style);
}

std::expected<void, Failure> scrub_before_last_copy(Session& session, const std::string& pool) {
  if (pool == "default" && !session.json) announce_following_pools(session);
  if (session.agreed) return {};
  const auto found = session.client.get("/v1/pools/" + percent_encode(pool));
  // The change itself reports what is wrong with the pool.
  if (!found || number_of(*found, "replicas") <= 1 || !part_of(*found, "erasure").empty()) return {};
  if (!session.json) {
    fmt::print(stderr,
               "All copies but one of pool '{}' will be deleted. A scrub verifies the data first; --yes skips it.\n",
               text_of(*found, "name"));
  }
  TRY(scrub_all(session, {}));
  if (std::exchange(session.exit, Exit::ok) == Exit::ok) return {};
  const std::string finding = "data is corrupt or could not be read: see cairn check scrub --all --status";
  if (!session.asks) {
    return Failure{.exit = Exit::error,
                   .code = "condition_failed",
                   .message = "some " + finding + "; --yes goes on, although the copy that stays may be corrupt"};
  }
  fmt::print(stderr, "Some {}\n", finding);
  return confirm("The copy that stays may be corrupt. Go on?");
}

void add_scrub_command(CLI::App& check, Action& chosen) {
  auto* scrub = check.add_subcommand("scrub", "read all data on the devices and verify its checksums");
  scrub->footer(
      "Starts a pass now and waits for it, showing progress on a terminal. If the command is interrupted, the pass\n"
      "continues on the node. Background passes are spread over engine.scrub_interval. The exit code is 1 if data is "
      "corrupt or could not be read,\nand once after a node without replicas has repaired metadata.");
  const auto options = std::make_shared<ScrubOptions>();
  scrub->add_flag("--all", options->all, "scrub all nodes of the cluster, at the same time")
      ->excludes(add_node_option(*scrub, options->node, "scrub another node"));
  scrub->add_flag("--status", options->status, "only show the progress and the corrupt pages");
  scrub->add_flag("--background", options->background, "start a pass and return at once")->excludes("--status");
  on_command(scrub, chosen, [options](Session& s) -> Printed {
    if (options->all) return scrub_all(s, *options);
    auto answer = begin_scrub(s, *options, options->node);
    if (!options->waits()) return show(s, answer, &render_scrub);
    answer = follow(s, options->node, std::move(answer));
    auto text = show(s, answer, &render_scrub);
    if (text && !scrub_failure(*answer).empty()) return Failure{Exit::error, scrub_failure(*answer), *text, true};
    return text;
  });
}

}  // namespace cairn::cli
