#include "cli/salvage.h"

#include <fmt/core.h>

#include <chrono>
#include <thread>

#include "cli/other_nodes.h"
#include "cli/progress_line.h"

namespace cairn::cli {

using nlohmann::json;

std::expected<json, Failure> salvage_device(const Session& session, const std::string& node, const std::string& path) {
  const ProgressLine progress(!session.json);
  const std::string route = path_at(node, "/salvage");
  auto status = session.client.post(route, {{"path", path}});
  const auto is_own = [&] { return status->value("path", "") == path; };
  for (; status && is_own() && is_set(*status, "running"); status = session.client.get(route)) {
    progress.show(fmt::format("{}  {} of {} fragments checked, {} taken back",
                              bar(number_of(*status, "done_shards"), number_of(*status, "shards"), 30),
                              number_of(*status, "checked"), number_of(*status, "fragments"),
                              number_of(*status, "restored")));
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  if (!status) return status;
  const std::string problem = is_own() ? text_of(*status, "problem") : "the node has restarted";
  if (problem.empty()) return status;
  return std::unexpected(
      Failure{Exit::error, "unavailable",
              fmt::format("not all fragments were taken back from {}: {}. See cairn health, and run this again", path,
                          problem)});
}

std::string render_salvage(const json& status, const Style& style) {
  std::string text = fmt::format("took back {} of the {} fragments on {}\n", number_of(status, "restored"),
                                 number_of(status, "fragments"), text_of(status, "path"));
  const uint64_t unreadable = number_of(status, "unreadable");
  if (unreadable == 0) return text + "coded pools need nothing else from it\n";
  return text + style(Tone::warning, fmt::format("{} more are needed, and corrupt; see cairn check lost", unreadable)) +
         "\n";
}

}  // namespace cairn::cli
