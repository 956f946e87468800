#include "cli/cluster/losses.h"

#include <fmt/core.h>

#include <cstdio>

namespace cairn::cli {
namespace {

std::string_view describe_group_loss(std::string_view loss) {
  if (loss == "none") return "restart from a replica that has every acknowledged write";
  if (loss == "recent_writes")
    return "restart from their most advanced replica; writes that had not reached it are lost";
  if (loss == "other_history") return "keep one of two histories; the writes of the other are lost";
  if (loss == "unreadable_keys")
    return "give up the corrupt keys of the replicas that are left; those go back to older values, or are lost";
  if (loss == "partial_copy")
    return "restart from a replica in the middle of a copy; it mixes old and new data, and SOME DATA IS LOST";
  if (loss == "fragments")
    return "are left with too few fragments, and THEIR OBJECTS ARE LOST, in part or all; keep the disks for cairn "
           "device salvage";
  if (loss == "corrupt_pages")
    return "are left only with replicas that have corrupt pages or are on wiped devices; those pages may be lost, and "
           "all data of a wiped device is lost if its node stops before the rebuild";
  if (loss == "index")
    return "may lose objects: those of buckets whose index pool loses data; if that is 'default', also recent writes "
           "to volumes";
  return "have no whole replica and begin empty; ALL THEIR DATA IS LOST";
}

// A record and its chunks are in different groups, and each group goes back by itself.
std::string render_older_data_loss(const json& plan, const Style& style) {
  bool goes_back = false;
  for (const json& part : list_of(plan, "losses")) {
    const std::string loss = text_of(part, "loss");
    goes_back |=
        loss == "recent_writes" || loss == "other_history" || loss == "unreadable_keys" || loss == "partial_copy";
  }
  if (!goes_back) return {};
  return fmt::format(
      "  {}\n"
      "    a file can lose each 4 MiB chunk that a lost write, append or truncation has touched; see cairn fs salvage\n"
      "    an object or file that was replaced can lose both its old and its new contents\n"
      "    a volume can go back to a forgotten snapshot, or lose data from before a removed one\n",
      style(Tone::warning, "OLDER DATA CAN BE LOST TOO; afterwards run cairn check lost"));
}

std::string render_catalog_loss(const json& plan, const Style& style) {
  if (!is_set(plan, "may_fence_guests")) return {};
  return fmt::format(
      "  {}\n  {}\n  disconnect NVMe and iSCSI hosts from volumes that the cluster has forgotten, before you attach "
      "new "
      "ones\n",
      style(Tone::warning,
            "running vhost guests may lose their disks and unwritten data; restart them and "
            "their daemons"),
      style(Tone::warning,
            "hosts with persistent reservations may have to register again and preempt the "
            "key 0xffffffffffffffff; "
            "hosts that were recently preempted, expelled or detached can regain access that the kept replica still "
            "allows, so keep them off until you have checked the reservations and targets"));
}

std::string render_unverified(const json& plan, const Style& style) {
  std::string text;
  for (const std::string& pool : texts_of(plan, "unverified_pools")) {
    const std::string line = fmt::format(
        "pool '{}': the replicas that are kept are not verified, and whatever is corrupt in them is lost", pool);
    text += fmt::format("  {}\n", style(Tone::warning, line));
  }
  if (text.empty()) return text;
  return text +
         "  a dropped device that rejoins repairs such pages, and then erases its replicas\n"
         "  to verify first: cairn check scrub --all; this command then names the corruption that was found\n";
}

constexpr const char* kGivingUpQuestion = "If it can be brought back, do that instead. Remove it?";

std::expected<void, Failure> warn_of_unverified(const Session& session, const json& plan) {
  if (list_of(plan, "unverified_pools").empty()) return {};
  if (session.json) {
    fmt::print(stderr, "{}\n", plan.dump());
    return {};
  }
  fmt::print(stderr, "Giving it up leaves one copy of some data:\n{}", render_unverified(plan, session.style));
  return confirm_if_asking(session, kGivingUpQuestion);
}

}  // namespace

std::string render_losses(const json& plan, const Style& style) {
  std::string text;
  for (const json& part : list_of(plan, "losses")) {
    const std::string loss = text_of(part, "loss");
    const std::string line =
        fmt::format("pool '{}': {} of {} groups {}", text_of(part, "pool"), list_of(part, "groups").size(),
                    number_of(part, "pool_groups"), describe_group_loss(loss));
    text += fmt::format("  {}\n", loss == "none" ? line : style(Tone::warning, line));
  }
  return text + render_older_data_loss(plan, style) + render_catalog_loss(plan, style) + render_unverified(plan, style);
}

std::expected<void, Failure> announce_last_copy(const Session& session, const std::string& path) {
  const auto plan = session.client.get(path + "/losses");
  // The removal itself refuses a known loss, and reports what else is wrong.
  if (!plan) return {};
  return warn_of_unverified(session, *plan);
}

std::expected<bool, Failure> announce_losses(const Session& session, const std::string& path) {
  TRY(const auto plan, session.client.get(path + "/losses"));
  if (list_of(plan, "losses").empty()) {
    TRY(warn_of_unverified(session, plan));
    return false;
  }
  if (session.json) {
    // Standard error has one JSON document on each line.
    fmt::print(stderr, "{}\n", plan.dump());
    return false;
  }
  fmt::print(stderr, "Giving it up loses data, which cairn check lost names:\n{}", render_losses(plan, session.style));
  TRY(confirm_if_asking(session, kGivingUpQuestion));
  return session.asks;
}

}  // namespace cairn::cli
