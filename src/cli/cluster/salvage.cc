#include "cli/cluster/salvage.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdio>

#include "base/health_codes.h"
#include "cli/cluster/other_nodes.h"
#include "cli/follow.h"
#include "system/terminal.h"

namespace cairn::cli {

namespace {

// The path holds no device of this cluster with fragments. After any other error it may.
bool means_no_fragments(const Failure& failure) {
  if (failure.is_because(Reason::device_truncated)) return false;
  return failure.code == "invalid_argument" || failure.code == "already_exists" || failure.code == "condition_failed" ||
         failure.code == "not_found" || failure.code == "unsupported";
}

bool reports_parity_mismatch(const json& health) {
  return std::ranges::any_of(list_of(health, "problems"), [](const json& problem) {
    return text_of(problem, "code") == health_code::kParityMismatch;
  });
}

}  // namespace

std::expected<json, Failure> salvage_device(const Session& session, const std::string& node, const std::string& path) {
  const system::ProgressLine progress(!session.json);
  const std::string route = path_at(node, "/salvage");
  auto status = session.client.post(route, {{"path", path}});
  // The node resolves the id of a device.
  const std::string resolved = status ? status->value("path", path) : path;
  const auto is_own = [&](const json& now) { return now.value("path", "") == resolved; };
  status = follow_status(session.client, route, milliseconds(200), std::move(status), [&](const json& now) {
    if (!is_own(now) || !is_set(now, "running")) return false;
    progress.show(fmt::format("{}  {} of {} fragments checked, {} taken back",
                              bar(number_of(now, "done_shards"), number_of(now, "shards"), 30),
                              number_of(now, "checked"), number_of(now, "fragments"), number_of(now, "restored")));
    return true;
  });
  if (!status) return status;
  const std::string problem = is_own(*status) ? text_of(*status, "problem") : "the node has restarted";
  if (problem.empty()) {
    if (number_of(*status, "restored") == number_of(*status, "fragments")) return status;
    // A salvage replaces no fragment that has a valid checksum.
    const auto health = session.client.get("/v1/health");
    if (health && reports_parity_mismatch(*health)) (*status)["parity_mismatch"] = true;
    return status;
  }
  if (is_own(*status) && reason_in(*status, problem) == reason_name(Reason::metadata_skipped)) {
    return Failure{
        Exit::error, "unavailable",
        fmt::format("took back {} of the {} fragments found on {}, which may have had more: {}. To see whether objects "
                    "are still lost: cairn check lost",
                    number_of(*status, "restored"), number_of(*status, "fragments"), resolved, problem)};
  }
  return Failure{Exit::error, "unavailable",
                 fmt::format("not all fragments were taken back from {}: {}. See cairn health, and run this again",
                             path, problem)};
}

std::string render_salvage(const json& status, const Style& style) {
  std::string text = fmt::format("took back {} of the {} fragments on {}\n", number_of(status, "restored"),
                                 number_of(status, "fragments"), text_of(status, "path"));
  if (const uint64_t pages = number_of(status, "repaired_pages"); pages > 0)
    text += fmt::format("repaired {} corrupt pages of replicated pools\n", pages);
  const uint64_t unreadable = number_of(status, "unreadable");
  if (is_set(status, "parity_mismatch")) {
    text +=
        style.line(Tone::warning,
                   "keep this disk while cairn health reports a parity mismatch: its fragments may be the right ones");
    if (unreadable == 0) return text;
  }
  if (unreadable == 0) return text + "coded pools need nothing else from it\n";
  return text +
         style.line(Tone::warning, fmt::format("{} more are needed, and corrupt; see cairn check lost", unreadable));
}

std::expected<void, Failure> salvage_before_format(const Session& session, const std::string& node,
                                                   const std::string& path) {
  TRY(const auto health, session.client.get("/v1/health"));
  const auto is_loss = [](const json& problem) {
    const std::string code = text_of(problem, "code");
    return code == health_code::kObjectsLost || code == health_code::kObjectsUnchecked ||
           code == health_code::kSetsIncomplete || code == health_code::kSetsUnavailable ||
           code == health_code::kParityMismatch;
  };
  const auto is_coded = [](const json& pool) { return !part_of(pool, "erasure").empty(); };
  const bool has_coded_pool = std::ranges::any_of(list_of(health, "pools"), is_coded);
  const auto may_need_it = [&](const json& problem) {
    return text_of(problem, "code") == health_code::kCorruption || (has_coded_pool && is_loss(problem));
  };
  if (std::ranges::none_of(list_of(health, "problems"), may_need_it)) return {};
  const auto salvaged = salvage_device(session, node, path);
  if (salvaged && !session.json) fmt::print(stderr, "{}", render_salvage(*salvaged, session.style));
  // It may leave before the next request, which would then erase it unread.
  if (!salvaged && salvaged.error().is_because(Reason::device_in_cluster)) {
    return Failure{Exit::conflict, "already_exists",
                   fmt::format("{} still belongs to the cluster; add it without --format, or remove it first", path)};
  }
  if (!session.agreed && salvaged && is_set(*salvaged, "parity_mismatch")) {
    return Failure{Exit::error, "corrupt",
                   fmt::format("objects with a parity mismatch may need {}; to erase it anyway, add --yes", path)};
  }
  if (session.agreed || (salvaged ? number_of(*salvaged, "unreadable") == 0 : means_no_fragments(salvaged.error())))
    return {};
  Failure refusal =
      salvaged ? Failure{Exit::error, "corrupt", fmt::format("some needed fragments on {} can't be read", path)}
               : salvaged.error();
  refusal.message += ". Lost objects may need this disk; to erase it anyway, add --yes";
  return refusal;
}

}  // namespace cairn::cli
