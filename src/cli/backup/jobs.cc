#include "cli/backup/jobs.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/blocking_backoff.h"
#include "base/units.h"
#include "cli/backup/fields.h"
#include "cli/backup/options.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Pauses kJobPauses{milliseconds(20), milliseconds(250)};
// Long enough for a failover or a restart.
constexpr Duration kJobOutageTimeout = seconds(300);

std::string backup_job_path(const json& job) { return "/v1/backup-jobs/" + percent_encode(text_of(job, "id")); }

bool is_job_active(const json& job) { return text_of(job, "state") == "queued" || text_of(job, "state") == "running"; }

bool is_passing_outage(const Failure& failure) {
  return failure.exit == Exit::unreachable || failure.code == "unavailable" || failure.code == "timed_out" ||
         failure.code == "busy" || failure.code == "closed" || failure.code == "cancelled" ||
         failure.code == "stale_epoch";
}

std::string job_progress_text(const json& job) {
  // A line that wraps cannot be rewritten.
  constexpr size_t kPhaseWidth = 32;
  const json& progress = part_of(job, "progress");
  const uint64_t total = number_of(progress, "total_bytes");
  const uint64_t done = number_of(progress, "done_bytes");
  return fmt::format("{}  {} transferred  {:.{}}",
                     total == 0 ? format_size(done) : bar(std::min(done, total), total, 12),
                     format_size(number_of(progress, "transferred_bytes")),
                     text_or(progress, "phase", text_of(job, "state").c_str()), kPhaseWidth);
}

AdminClient::Answer wait_for_job(const Session& session, AdminClient::Answer job, bool beyond_standby) {
  if (!job) return job;
  const SystemClock clock;
  const system::ProgressLine line(!session.json);
  Time last_response = clock.now();
  BlockingBackoff backoff(kJobPauses, BlockingBackoff::kForever);
  while (is_job_active(*job) || (beyond_standby && text_of(*job, "state") == "standby")) {
    line.show(job_progress_text(*job));
    backoff.wait();
    auto polled = session.client.get(backup_job_path(*job));
    if (polled) {
      job = std::move(polled);
      last_response = clock.now();
    } else if (!is_passing_outage(polled.error()) || clock.now() - last_response > kJobOutageTimeout) {
      polled.error().message += "; the job may still run: cairn backup wait " + text_of(*job, "id");
      return polled;
    }
  }
  return job;
}

std::string render_backup_job(const json& job, const Style& style) {
  Table items({"KIND", "NAME", "BACKUP", "STATE", "NOTE"});
  for (const json& item : list_of(job, "items"))
    items.add({kind_field(item), text_of(item, "name"), text_or(item, "backup", "-"), state_field(item),
               text_of(item, "message")});
  std::string out = list_of(job, "items").empty() ? "" : items.render(style) + "\n";
  const std::string id = text_of(job, "id");
  const Table::Cell state = state_field(job);
  out += fmt::format("{} job {}: {}, {} transferred\n", text_of(job, "type"), id, style(state.tone, state.text),
                     format_size(number_of(part_of(job, "progress"), "transferred_bytes")));
  if (is_job_active(job)) out += fmt::format("Follow it with: cairn backup wait {}\n", id);
  if (state.text == "standby") out += fmt::format("It applies each new backup until: cairn backup promote {}\n", id);
  return out;
}

std::string render_backup_jobs(const json& answer, const Style& style) {
  Table table({"JOB", "TYPE", "STATE", "CREATED", "REMOTE", "FOR", "NOTE"});
  for (const json& job : list_of(answer, "jobs")) {
    std::string subject = "-";
    for (const char* member : {"schedule", "backup", "name"}) subject = text_or(job, member, subject.c_str());
    table.add(
        {text_of(job, "id"), text_of(job, "type"), state_field(job), created_of(job), text_or(job, "remote", "-"),
         subject,
         text_of(job, "state") == "running" ? job_progress_text(job) : text_of(part_of(job, "error"), "message")});
  }
  return table.render_or("no jobs\n", style);
}

Printed follow_backup_job(Session& session, const json& body) {
  return show_job(session, wait_for_job(session, session.client.get(backup_job_path(body)), /*beyond_standby=*/false));
}

AdminClient::Answer end_backup_job(const Session& session, const json& body, const char* route) {
  auto job = session.client.post(backup_job_path(body) + route, json::object());
  if (is_set(body, "no_wait")) return job;
  return wait_for_job(session, std::move(job), /*beyond_standby=*/true);
}

}  // namespace

AdminClient::Answer run_job(const Session& session, const std::string& path, json body) {
  const bool waits = body.erase("no_wait") == 0;
  auto job = session.client.post(path, body);
  if (!waits) return job;
  return wait_for_job(session, std::move(job), /*beyond_standby=*/false);
}

Printed show_job(Session& session, const AdminClient::Answer& job) {
  if (!job) return job.error();
  const std::string state = text_of(*job, "state");
  if (state == "failed" || state == "cancelled") session.exit = Exit::error;
  const json& error = part_of(*job, "error");
  Printed text = show(session, job, &render_backup_job);
  if (!session.json && !error.empty())
    *text += session.style.line(Tone::bad, text_or(error, "message", text_of(error, "code").c_str()));
  return text;
}

void add_backup_job_commands(CLI::App& backup, Action& chosen) {
  add_get_command(backup, chosen, "jobs", "list unfinished and recent jobs", "/v1/backup-jobs", &render_backup_jobs);
  const auto on_job = [&](const char* verb, const char* help, BodyOptions::Run run) {
    BodyOptions options(backup, chosen, verb, help, std::move(run));
    options.add("job", "id", "JOB", "the job's id")->required();
    return options;
  };
  on_job("wait", "wait for a job, and show its report", &follow_backup_job);
  on_job("cancel", "cancel a job, and discard what a restore or standby has staged", [](Session& s, const json& body) {
    return show(s, end_backup_job(s, body, "/cancel"), &render_backup_job);
  }).add_no_wait();
  on_job("promote", "make a standby's copy a usable volume or file system", [](Session& s, const json& body) {
    return show_job(s, end_backup_job(s, body, "/promote"));
  }).add_no_wait();
}

}  // namespace cairn::cli
