// schedule list, create, show, set, pause, resume, run, remove.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>
#include <vector>

#include "base/units.h"
#include "cli/backup/fields.h"
#include "cli/backup/jobs.h"
#include "cli/backup/options.h"

namespace cairn::cli {
namespace {

std::string take_schedule_path(json& body) { return "/v1/schedules/" + percent_encode(take_member(body, "name")); }

std::string schedule_interval_text(const json& schedule, const char* member) {
  const auto count = static_cast<int64_t>(number_of(schedule, member));
  return count == 0 ? "" : format_duration_exact(seconds(count));
}

std::string schedule_sources_text(const json& schedule) {
  if (is_set(schedule, "all")) return "all volumes and file systems";
  std::vector<std::string> parts;
  for (const auto& [member, noun] : {std::pair("volumes", "volume"), std::pair("file_systems", "file system")}) {
    for (const std::string& name : texts_of(schedule, member)) parts.push_back(fmt::format("{} {}", noun, name));
  }
  for (const std::string& pair : label_pairs(schedule)) parts.push_back("label " + pair);
  return parts.empty() ? "only the configuration" : fmt::format("{}", fmt::join(parts, ", "));
}

std::string schedule_next_text(const json& schedule) {
  return is_set(schedule, "paused") ? "paused" : time_field(schedule, "next_run_unix_ns");
}

std::string render_schedule(const json& schedule, const Style& style) {
  const json& keep = part_of(schedule, "keep");
  return field_line("schedule", style(Tone::strong, text_of(schedule, "name"))) +
         field_line("sources", schedule_sources_text(schedule)) +
         field_line("group", is_set(schedule, "group") ? "all volumes at one instant" : "") +
         field_line("every", schedule_interval_text(schedule, "interval_seconds")) +
         field_line("keep",
                    fmt::format("last {}, {} hourly, {} daily, {} weekly", number_of(keep, "last"),
                                number_of(keep, "hourly"), number_of(keep, "daily"), number_of(keep, "weekly"))) +
         field_line("remote", text_or(schedule, "remote", "none: the snapshots stay in this cluster")) +
         field_line("verify every", schedule_interval_text(schedule, "verify_interval_seconds")) +
         field_line("last run", time_field(schedule, "last_run_unix_ns")) +
         field_line("last success", time_field(schedule, "last_success_unix_ns")) +
         field_line("next run", schedule_next_text(schedule)) + field_line("error", text_of(schedule, "last_error"));
}

std::string render_schedule_list(const json& answer, const Style& style) {
  if (list_of(answer, "schedules").empty())
    return "no schedules; create one with: cairn schedule create NAME --every 1h --all\n";
  Table table({"SCHEDULE", "EVERY", "REMOTE", "LAST SUCCESS", "NEXT RUN", "SOURCES"});
  std::string errors;
  for (const json& schedule : list_of(answer, "schedules")) {
    table.add({{text_of(schedule, "name"), Tone::strong},
               schedule_interval_text(schedule, "interval_seconds"),
               text_or(schedule, "remote", "-"),
               time_field(schedule, "last_success_unix_ns"),
               schedule_next_text(schedule),
               schedule_sources_text(schedule)});
    if (const std::string error = text_of(schedule, "last_error"); !error.empty())
      errors += fmt::format("{} failed: {}\n", text_of(schedule, "name"), style(Tone::bad, error));
  }
  return table.render(style) + errors;
}

Printed set_schedule(Session& session, json body) {
  const std::string path = take_schedule_path(body) + "/update";
  if (body.empty()) return wrong_usage("give a setting to change; see cairn schedule set --help");
  // A new selection replaces all parts of the old one.
  if (has_selection(body)) {
    body.emplace("volumes", json::array());
    body.emplace("file_systems", json::array());
    body.emplace("labels", json::object());
    body.emplace("all", false);
  }
  return show(session, session.client.post(path, body), &render_schedule);
}

Printed create_schedule(Session& session, json body) {
  // A forgotten selection would report successes while it protects no data.
  if (body.erase("configuration") == 0 && !has_selection(body))
    return wrong_usage("choose the sources with --volume, --fs, --label, --all or --configuration");
  return show(session, session.client.post("/v1/schedules", body), &render_schedule);
}

BodyOptions::Run schedule_pauser(bool paused) {
  return [paused](Session& session, json body) {
    body["paused"] = paused;
    return set_schedule(session, std::move(body));
  };
}

Printed run_schedule_now(Session& session, json body) {
  const std::string path = take_schedule_path(body) + "/run";
  return show_job(session, run_job(session, path, std::move(body)));
}

Printed remove_schedule(Session& session, json body) {
  return show(session, session.client.remove(take_schedule_path(body)),
              saying("deleted schedule {}; its snapshots and backups stay", "deleted"));
}

void add_schedule_settings(const BodyOptions& options) {
  using Type = BodyOptions::Type;
  options.add("--every", "interval_seconds", "TIME", "the interval, such as 1h", Type::seconds);
  options.add_selection();
  options.add("--keep-last", "keep/last", "N", "keep the newest N", Type::count);
  options.add("--keep-hourly", "keep/hourly", "N", "keep the newest of each of N hours", Type::count);
  options.add("--keep-daily", "keep/daily", "N", "keep the newest of each of N days", Type::count);
  options.add("--keep-weekly", "keep/weekly", "N", "keep the newest of each of N weeks", Type::count);
  options.add("--remote", "remote", "NAME", "also back up to this remote; '': to none");
  options.add("--verify-every", "verify_interval_seconds", "TIME",
              "also verify whole backups this often; each run reads a share back anyway", Type::seconds);
}

}  // namespace

void add_schedule_commands(CLI::App& app, Action& chosen) {
  auto* schedule =
      add_noun(app, "schedule", "take snapshots and backups at intervals, and remove old ones",
               "Without --keep options, a new schedule keeps 24 hourly, 7 daily and 4 weekly snapshots and backups.\n\n"
               "Examples:\n  cairn schedule create hourly --every 1h --all --remote offsite\n"
               "  cairn schedule create db --every 15m --volume data --volume wal --group --keep-last 8");
  const auto named = [&](const char* verb, const char* help, BodyOptions::Run run) {
    BodyOptions options(*schedule, chosen, verb, help, std::move(run));
    options.add("name", "name", "NAME", "the schedule's name")->required();
    return options;
  };
  add_get_command(*schedule, chosen, "list", "list all schedules", "/v1/schedules", &render_schedule_list);
  const BodyOptions create = named("create", "create a schedule, which first runs at once", &create_schedule);
  add_schedule_settings(create);
  create.flag("--configuration", "configuration", "back up the configuration even if nothing else is selected");
  create.command().get_option("--every")->required();
  named("show", "show a schedule and its last run",
        [](Session& s, json body) { return show(s, s.client.get(take_schedule_path(body)), &render_schedule); });
  const BodyOptions set = named("set", "change a schedule; a new selection replaces the old one", &set_schedule);
  add_schedule_settings(set);
  set.flag("--no-group", "group", "snapshot each volume on its own", false)->excludes("--group");
  named("pause", "stop running a schedule", schedule_pauser(true));
  named("resume", "run a paused schedule again", schedule_pauser(false));
  named("run", "run a schedule now", &run_schedule_now).add_no_wait();
  named("remove", "remove a schedule; its snapshots and backups stay", &remove_schedule);
}

}  // namespace cairn::cli
