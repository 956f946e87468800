// status, config, check, checkpoint, clock.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/printable.h"
#include "base/units.h"
#include "cli/backup/commands.h"
#include "cli/cluster/other_nodes.h"
#include "cli/cluster/pools.h"
#include "cli/commands.h"
#include "cli/volumes/corrupt_ranges.h"

namespace cairn::cli {
namespace {

std::string percent(double share) { return fmt::format("{:.1f} %", share * 100); }

std::string render_reactors(const json& status, const Style& style) {
  Table table({right("REACTOR"), "MODE", right("BUSY"), right("ASLEEP"), right("ARENA"), right("FREE")});
  for (const auto& reactor : list_of(status, "reactors")) {
    table.add({std::to_string(number_of(reactor, "id")), text_of(reactor, "mode"),
               percent(real_of(reactor, "busy_share")), percent(real_of(reactor, "asleep_share")),
               format_size(number_of(reactor, "arena_bytes")), format_size(number_of(reactor, "arena_free_bytes"))});
  }
  return table.render(style);
}

std::string render_gateways(const json& status, const Style& style) {
  Table table({"SERVICE", "ADDRESS"});
  for (const auto& gateway : list_of(status, "gateways")) {
    table.add({text_of(gateway, "service"), text_of(gateway, "address")});
  }
  return table.render(style);
}

// Missing devices don't say.
std::string disk_encryption_line(const json& status) {
  const json& devices = list_of(status, "devices");
  const auto known = std::ranges::count_if(devices, [](const json& one) { return one.contains("encrypted"); });
  const auto encrypted = std::ranges::count_if(devices, [](const json& one) { return is_set(one, "encrypted"); });
  return known == 0 ? "" : fmt::format("at rest  {} of {} devices use dm-crypt\n", encrypted, known);
}

// Nothing for a single node with the default settings.
std::string network_line(const json& status) {
  const std::string encryption = text_of(status, "network_encryption");
  const auto& links = list_of(status, "links");
  if (encryption == "all") return "network  all TCP is encrypted, and RDMA is not used\n";
  if (links.empty()) return "";
  if (encryption != "tcp") return "network  encryption is not required\n";
  return "network  traffic between machines is encrypted, so it does not use RDMA\n";
}

}  // namespace

std::string render_status(const json& answer, const Style& style) {
  const bool healthy = text_of(answer, "health") == "ok";
  std::string out = fmt::format("{}  {}\n", style(Tone::strong, "Cairn " + text_of(answer, "version")),
                                style(healthy ? Tone::good : Tone::bad, text_of(answer, "health")));
  out +=
      fmt::format("cluster  {}\nnode     {}\nup       {}\n", text_of(answer, "cluster_id"), text_of(answer, "node_id"),
                  format_duration(seconds(static_cast<int64_t>(number_of(answer, "uptime_seconds")))));
  if (const uint64_t format = number_of(answer, "format"); format != 0) {
    const bool behind = format < number_of(answer, "latest_format");
    out += fmt::format("format   {}{}\n", format, behind ? " (a newer one exists: cairn cluster upgrade)" : "");
  }
  out += fmt::format("groups   {} replicas and positions on this node\n", list_of(answer, "groups").size());
  out += network_line(answer);
  out += disk_encryption_line(answer);
  if (const std::string smb = text_of(part_of(answer, "smb"), "state"); !smb.empty() && smb != "idle" && smb != "off")
    out += fmt::format("smb      {}\n", smb);
  for (const std::string& problem : texts_of(answer, "problems")) out += style.line(Tone::bad, "problem  " + problem);
  for (const std::string& warning : texts_of(answer, "warnings"))
    out += style.line(Tone::warning, "warning  " + warning);
  for (const std::string& advice : texts_of(answer, "advice")) out += style.line(Tone::warning, "advice   " + advice);
  out += '\n';
  for (const auto& pool : list_of(answer, "pools")) {
    const uint64_t used = number_of(pool, "used_bytes");
    const uint64_t total = number_of(pool, "total_bytes");
    out += fmt::format("pool {}  {}  {} used of {}, {} available, {}\n", text_of(pool, "name"), bar(used, total, 30),
                       format_size(used), format_size(total), format_size(number_of(pool, "available_bytes")),
                       protection_text(pool));
  }
  if (answer.contains("store")) {
    out += fmt::format("store         {} of indexes and small objects\n",
                       format_size(number_of(answer["store"], "disk_bytes")));
  }
  return out + "\n" + render_devices(answer, style) + "\n" + render_reactors(answer, style) + "\n" +
         render_gateways(answer, style);
}

std::string render_config(const json& answer, const Style& style) {
  Table table({"SETTING", "VALUE", "DEFAULT", "FROM"});
  for (const auto& row : list_of(answer, "settings")) {
    const bool changed = text_of(row, "origin") != "default";
    table.add({text_of(row, "name"),
               {text_of(row, "value"), changed ? Tone::strong : Tone::plain},
               text_of(row, "default"),
               {text_of(row, "origin"), Tone::faint}});
  }
  return table.render(style);
}

uint64_t all_orphans(const json& answer) {
  return number_of(answer, "orphans") + number_of(part_of(answer, "volumes_and_files"), "orphans");
}

// A range usually begins directly behind a key, which is stored as that key and a zero byte.
std::string render_lost_keys(const json& range) {
  const auto bound = [&range](const char* name, std::string_view behind, std::string_view at) {
    const std::string zero = printable(std::string(1, '\0'));
    std::string key = text_of(range, name);
    const bool is_behind = key.ends_with(zero);
    if (is_behind) key.resize(key.size() - zero.size());
    return key.empty() ? std::string() : fmt::format(" {} '{}'", is_behind ? behind : at, key);
  };
  return fmt::format("bucket {}: keys{}{} may be missing\n", text_of(range, "bucket"), bound("begin", "after", "from"),
                     bound("end", "up to", "and before"));
}

std::string render_orphans(const json& answer, const Style& style) {
  const uint64_t orphans = number_of(answer, "orphans");
  std::string out = fmt::format("chunks      {}\nreferenced  {}\nto delete   {}\nin flight   {}\norphans     {}\n",
                                number_of(answer, "chunks"), number_of(answer, "referenced"),
                                number_of(answer, "queued"), number_of(answer, "in_flight"),
                                style(orphans == 0 ? Tone::good : Tone::warning, std::to_string(orphans)));
  for (const std::string& pool : texts_of(answer, "skipped_pools")) {
    out += style.line(Tone::warning, fmt::format("pool {} has unavailable groups, and was not fully checked", pool));
  }
  for (const std::string& example : texts_of(answer, "examples")) out += "  " + example + "\n";
  if (const json& others = part_of(answer, "volumes_and_files"); number_of(others, "chunks") > 0) {
    out += fmt::format("volumes and files: {} chunks, {} of them orphans\n", number_of(others, "chunks"),
                       number_of(others, "orphans"));
  }
  if (all_orphans(answer) > 0) {
    out += is_set(answer, "deleted") ? "deleted the orphans\n" : "to free their space: cairn check orphans --delete\n";
  }
  return out;
}

std::string render_lost_files(const json& files, const Style& style) {
  const uint64_t lost = number_of(files, "lost");
  std::string out;
  if (number_of(files, "checked") > 0) {
    out = fmt::format("files    {}\nlost     {}\n", number_of(files, "checked"),
                      style(lost == 0 ? Tone::good : Tone::bad, std::to_string(lost)));
  }
  const auto& names = list_of(files, "names");
  for (const auto& name : names)
    out += fmt::format("  {}:{}\n", text_of(name, "file_system"), printable(text_of(name, "path")));
  if (names.size() < lost) out += fmt::format("  ... and {} more\n", lost - names.size());
  if (lost > 0) {
    out +=
        "before you replace or delete these files, look for surviving data:\n"
        "  of missing chunks: cairn fs salvage NAME\n"
        "  of corrupt pages, on a disk that was removed: cairn device salvage PATH\n";
  }
  for (const std::string& name : texts_of(files, "unchecked_file_systems"))
    out += style.line(Tone::bad, fmt::format("file system {} is unavailable or lost", name));
  return out;
}

std::string render_accepted_clock(const json& answer, const Style& /*style*/) {
  const bool accepted = is_set(answer, "accepted");
  return accepted ? "accepted the node's clock; expiry resumes\n" : "expiry is not suspended; nothing was changed\n";
}

void add_clock_commands(CLI::App& app, Action& chosen) {
  auto* clock = add_noun(app, "clock", "resume expiry after a single node's clock has jumped");
  auto* accept = clock->add_subcommand("accept", "confirm that the node's clock is right");
  accept->footer("Check the date first: what has expired by that clock is deleted, and retentions end.");
  on_command(accept, chosen, [](Session& s) {
    return show(s, s.client.post("/v1/clock/accept", json::object()), &render_accepted_clock);
  });
}

std::string render_lost(const json& answer, const Style& style) {
  const uint64_t lost = number_of(answer, "lost");
  std::string out = fmt::format("objects  {}\nlost     {}\n", number_of(answer, "objects"),
                                style(lost == 0 ? Tone::good : Tone::bad, std::to_string(lost)));
  if (const uint64_t hidden = number_of(answer, "hidden_groups"); hidden > 0) {
    out += style(Tone::bad,
                 fmt::format("{} groups are unavailable, so their objects and buckets were not checked\n", hidden));
  }
  const auto& names = list_of(answer, "names");
  for (const auto& name : names) {
    const std::string version = text_of(name, "version");
    const std::string upload = text_of(name, "upload");
    out += fmt::format("  {}/{}{}{}\n", text_of(name, "bucket"), text_of(name, "key"),
                       version.empty() ? "" : " (version " + version + ")",
                       upload.empty() ? "" : " (unfinished upload " + upload + ")");
  }
  if (names.size() < lost) out += fmt::format("  ... and {} more\n", lost - names.size());
  if (lost > 0) out += "try to download an object before you delete it: one with a parity mismatch may be readable\n";
  for (const auto& range : list_of(answer, "key_ranges")) out += render_lost_keys(range);
  for (const std::string& bucket : texts_of(answer, "buckets")) {
    out += fmt::format("bucket {0} is unavailable or lost; if it is lost: cairn bucket accept-loss {0}\n", bucket);
  }
  out += render_lost_files(part_of(answer, "files"), style);
  if (!answer.contains("volumes")) {
    out += style.line(Tone::warning, "the volume catalog is not loaded yet: run this again to check the volumes");
  }
  const std::vector<std::string> unavailable = texts_of(answer, "unavailable_volumes");
  for (const std::string& volume : texts_of(answer, "volumes")) {
    out += fmt::format(
        "volume {}: any part may {}\n", volume,
        std::ranges::count(unavailable, volume) > 0
            ? "be on a missing device or in an unavailable group; see cairn health"
            : "have been on a lost or missing device; see cairn volume salvage, then cairn volume accept-loss");
  }
  return out + render_corrupt_ranges(answer);
}

namespace {

bool is_all_there(const json& check) {
  const json& files = part_of(check, "files");
  const auto names_none = [&check](const char* list) { return list_of(check, list).empty(); };
  return number_of(check, "lost") == 0 && number_of(check, "hidden_groups") == 0 && number_of(files, "lost") == 0 &&
         list_of(files, "unchecked_file_systems").empty() && check.contains("volumes") &&
         std::ranges::all_of(std::array{"key_ranges", "buckets", "volumes", "corrupt_ranges"}, names_none);
}

std::string render_status_of_all(const json& answer, const Style& style) {
  std::string text;
  for (const json& node : list_of(answer, "nodes"))
    text += fmt::format("{}\n{}\n", style(Tone::strong, text_of(node, "node_name")), render_status(node, style));
  return text + render_silent_nodes(answer, style);
}

}  // namespace

void add_node_commands(CLI::App& app, Action& chosen) {
  auto* status = app.add_subcommand("status", "show the node's health, space, devices, reactors and addresses");
  status->footer("Examples:\n  cairn status\n  cairn --json status | jq '.pools[0].available_bytes'");
  const auto node = std::make_shared<std::string>();
  auto* all = status->add_flag("--all")->description("show every node of the cluster");
  add_node_option(*status, *node, "show this node")->excludes(all);
  on_command(status, chosen, [node, all](Session& s) -> Printed {
    if (all->count() > 0) return show(s, s.client.get("/v1/cluster/status"), &render_status_of_all);
    return with_offsite_line(s, show(s, s.client.get(path_at(*node, "/status")), &render_status));
  });

  auto* config = app.add_subcommand("config", "show the node's settings and the source of each value");
  config->footer(
      "Settings are changed in cairnd's config file or with --set, and take effect at its next start.\n"
      "cairnd --print-config explains each.");
  add_node_option(*config, *node, "show this node's");
  on_command(config, chosen,
             [node](Session& s) { return show(s, s.client.get(path_at(*node, "/config")), &render_config); });

  auto* check = add_noun(app, "check", "check the stored data for corruption, loss and leaks");
  auto* orphans = check->add_subcommand("orphans", "find stored chunks that no object, volume or file references");
  auto deletes = std::make_shared<bool>(false);
  orphans->add_flag("--delete", *deletes, "delete them for good");
  orphans->footer(
      "Reads all indexes. Without --delete nothing is changed, and the exit code is 1 if there are orphans.");
  on_command(orphans, chosen, [deletes](Session& s) -> Printed {
    const auto answer = s.client.post(*deletes ? "/v1/check/orphans/delete" : "/v1/check/orphans", json::object());
    auto text = show(s, answer, &render_orphans);
    if (text && !*deletes && all_orphans(*answer) > 0) return Failure{Exit::error, "orphans", *text, true};
    return text;
  });

  auto* lost =
      check->add_subcommand("lost", "list objects, files and volumes whose data is on a lost or missing device");
  lost->footer(
      "While a device is missing, this lists what removing it with --lost would lose. Reads all indexes;\n"
      "nothing is changed. At most 10,000 objects and 10,000 files are listed.\n"
      "The exit code is 1 if anything is lost, or could not be checked.");
  on_command(lost, chosen, [](Session& s) {
    const auto answer = s.client.post("/v1/check/lost", json::object());
    if (answer && !is_all_there(*answer)) s.exit = Exit::error;
    return show(s, answer, &render_lost);
  });

  add_repairs_command(*check, chosen);
  add_scrub_command(*check, chosen);
  add_clock_commands(app, chosen);

  auto* checkpoint =
      app.add_subcommand("checkpoint", "write back all journaled data now, so that the next start is fast");
  add_node_option(*checkpoint, *node, "on this node");
  on_command(checkpoint, chosen, [node](Session& s) {
    return show(s, s.client.post(path_at(*node, "/checkpoint"), json::object()), saying("all shards are checkpointed"));
  });
}

}  // namespace cairn::cli
