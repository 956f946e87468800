// Schedules of snapshots and backups. Only administrators change one, because less retention gives up data.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/routes/backups/members.h"
#include "admin/routes/groups.h"
#include "backup/backup_manager.h"

namespace cairn::admin {
namespace {

struct RetentionMember {
  std::string_view name;
  uint32_t backup::Retention::* count;
};
constexpr std::array<RetentionMember, 4> kRetentionMembers = {{{"last", &backup::Retention::last},
                                                               {"hourly", &backup::Retention::hourly},
                                                               {"daily", &backup::Retention::daily},
                                                               {"weekly", &backup::Retention::weekly}}};

Result<void> revise_retention(backup::Retention& retention, const json& keep) {
  constexpr const char* kForm = "'keep' must be an object with some of the counts last, hourly, daily and weekly";
  if (!keep.is_object() || keep.empty()) return Error(Errc::invalid_argument, kForm);
  for (const auto& [name, value] : keep.items()) {
    const auto* const member = std::ranges::find(kRetentionMembers, name, &RetentionMember::name);
    if (member == kRetentionMembers.end()) return Error(Errc::invalid_argument, kForm);
    TRY(const uint64_t count, number_member(keep, name.c_str(), retention.*member->count));
    if (!std::in_range<uint32_t>(count)) return Error(Errc::invalid_argument, fmt::format("'{}' is too large", name));
    retention.*member->count = static_cast<uint32_t>(count);
  }
  return {};
}

Result<void> revise_schedule(backup::Schedule& schedule, const json& body) {
  TRY(revise_selection(schedule.selection, body));
  TRY(schedule.interval_seconds, number_member(body, "interval_seconds", schedule.interval_seconds));
  if (has_member(body, "keep")) TRY(revise_retention(schedule.keep, body["keep"]));
  TRY(revise_flag(schedule.group, body, "group"));
  TRY(revise_text(schedule.remote, body, "remote", kMaxNameBytes));
  if (schedule.remote.empty()) schedule.verify_interval_seconds = 0;
  TRY(schedule.verify_interval_seconds,
      number_member(body, "verify_interval_seconds", schedule.verify_interval_seconds));
  return revise_flag(schedule.paused, body, "paused");
}

json schedule_status_json(const backup::ScheduleStatus& status) {
  const backup::Schedule& schedule = status.schedule;
  json keep;
  for (const RetentionMember& member : kRetentionMembers) keep[std::string(member.name)] = schedule.keep.*member.count;
  return {{"name", schedule.name},
          {"volumes", schedule.selection.volumes},
          {"file_systems", schedule.selection.file_systems},
          {"labels", schedule.selection.labels},
          {"all", schedule.selection.all},
          {"interval_seconds", schedule.interval_seconds},
          {"keep", std::move(keep)},
          {"group", schedule.group},
          {"remote", nullable_text(schedule.remote)},
          {"verify_interval_seconds", schedule.verify_interval_seconds},
          {"paused", schedule.paused},
          {"last_run_unix_ns", nullable_time(status.last_run_unix_ns)},
          {"last_success_unix_ns", nullable_time(status.last_success_unix_ns)},
          {"next_run_unix_ns", nullable_time(status.next_run_unix_ns)},
          {"last_error", nullable_text(status.last_error)}};
}

Task<Result<backup::ScheduleStatus>> find_schedule(const Call& call, std::string name) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(auto all, co_await call.api.backups->schedules(call.client_context()));
  for (backup::ScheduleStatus& status : all) {
    if (status.schedule.name == name) co_return std::move(status);
  }
  co_return Error(Errc::not_found, fmt::format("schedule '{}' does not exist; see 'cairn schedule list'", name));
}

JsonTask list_schedules(const Call& call) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const auto all, co_await call.api.backups->schedules(call.client_context()));
  co_return json{{"schedules", json_list(all, &schedule_status_json)}};
}

JsonTask get_schedule(const Call& call) {
  CO_TRY(const auto status, co_await find_schedule(call, call.name));
  co_return schedule_status_json(status);
}

JsonTask create_schedule(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"name", "interval_seconds", "volumes", "file_systems", "labels", "all", "keep",
                                   "group", "remote", "verify_interval_seconds", "paused"}));
  if (!has_member(body, "interval_seconds")) co_return Error(Errc::invalid_argument, "'interval_seconds' is required");
  backup::Schedule schedule;
  CO_TRY(schedule.name, text_member(body, "name", kMaxNameBytes));
  if (has_member(body, "keep")) schedule.keep = {.last = 1, .hourly = 0, .daily = 0, .weekly = 0};
  CO_TRY(revise_schedule(schedule, body));
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(co_await call.api.backups->create_schedule(schedule, call.client_context()));
  CO_TRY(const auto status, co_await find_schedule(call, schedule.name));
  co_return schedule_status_json(status);
}

Task<Result<void>> apply_schedule_update(const Call& call, const json& body) {
  CO_TRY(backup::ScheduleStatus status, co_await find_schedule(call, call.name));
  CO_TRY(revise_schedule(status.schedule, body));
  co_return co_await call.api.backups->update_schedule(std::move(status.schedule), call.client_context());
}

JsonTask update_schedule(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"interval_seconds", "volumes", "file_systems", "labels", "all",
                                                    "keep", "group", "remote", "verify_interval_seconds", "paused"}));
  // Two updates that both read the old schedule would undo each other.
  if (!call.api.updating_schedules.insert(call.name).second)
    co_return Error(Errc::busy, "another request is changing this schedule; try again");
  const Result<void> updated = co_await apply_schedule_update(call, body);
  call.api.updating_schedules.erase(call.name);
  if (!updated) co_return updated.error();
  co_return co_await get_schedule(call);
}

JsonTask delete_schedule(const Call& call) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(co_await call.api.backups->remove_schedule(call.name, call.client_context()));
  co_return json{{"deleted", call.name}};
}

JsonTask run_schedule(const Call& call) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const backup::Job job, co_await call.api.backups->run_schedule(call.name, call.client_context()));
  co_return backup_job_json(job);
}

}  // namespace

std::vector<Route> schedule_routes() {
  std::vector<Route> all = {
      {"GET", "/v1/schedules", kViewers, &list_schedules},
      {"POST", "/v1/schedules", kOperators, {&create_schedule, 201}, Input::body},
      {"GET", "/v1/schedules/{}", kViewers, &get_schedule},
      {"DELETE", "/v1/schedules/{}", kAdministrators, &delete_schedule},
      {"POST", "/v1/schedules/{}/update", kAdministrators, &update_schedule, Input::body},
      {"POST", "/v1/schedules/{}/run", kOperators, {&run_schedule, 202}},
  };
  for (Route& route : all) route.trait = Trait::volumes;
  return all;
}

}  // namespace cairn::admin
