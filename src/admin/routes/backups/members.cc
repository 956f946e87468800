#include "admin/routes/backups/members.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/labels.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr std::array kBackupJobTypes = {"backup", "restore", "restore_all", "verify", "prune"};
static_assert(kBackupJobTypes.size() == std::variant_size_v<decltype(backup::JobRequest::what)>);
constexpr std::array kBackupJobStates = {"queued", "running", "standby", "done", "failed", "cancelled"};
static_assert(kBackupJobStates.size() == std::to_underlying(last_value(backup::JobState())) + 1);

std::string backup_in_request(const backup::JobRequest& request) {
  if (const auto* restore = std::get_if<backup::RestoreRequest>(&request.what)) return restore->backup;
  if (const auto* verify = std::get_if<backup::VerifyRequest>(&request.what)) return verify->backup;
  if (const auto* prune = std::get_if<backup::PruneRequest>(&request.what)) return prune->backup;
  return "";
}

}  // namespace

Result<void> require_backups(const backup::BackupManager* manager) {
  if (manager == nullptr) return Error(Errc::unsupported, "this process has no backup service; ask a storage node");
  return {};
}

Error error_of_remote(const std::string& remote, const Error& error) {
  if (error.code() == Errc::unauthenticated || error.code() == Errc::permission_denied)
    return {Errc::invalid_argument, error.message()};
  if (error.code() != Errc::timed_out) return error;
  return {Errc::timed_out, fmt::format("the request to remote '{}' timed out; check its server, the network and its "
                                       "rate limit",
                                       remote)};
}

Result<void> revise_list(std::vector<std::string>& values, const json& body, const char* name, size_t limit) {
  if (!has_member(body, name)) return {};
  const json& list = body[name];
  const auto fits = [limit](const json& item) {
    return item.is_string() && item != "" && item.get_ref<const std::string&>().size() <= limit;
  };
  if (!list.is_array() || !std::all_of(list.begin(), list.end(), fits))
    return Error(Errc::invalid_argument, fmt::format("'{}' must be a list of strings of 1 to {} bytes", name, limit));
  values = list.get<std::vector<std::string>>();
  return {};
}

Result<void> revise_selection(backup::Selection& selection, const json& body) {
  TRY(revise_list(selection.volumes, body, "volumes", kMaxNameBytes));
  TRY(revise_list(selection.file_systems, body, "file_systems", kMaxNameBytes));
  if (has_member(body, "labels")) {
    TRY(selection.labels, revise_labels({}, body));
  }
  return revise_flag(selection.all, body, "all");
}

json backup_job_json(const backup::Job& job) {
  json items = json::array();
  for (const backup::JobItem& item : job.items) {
    items.push_back({{"kind", item.kind},
                     {"name", item.name},
                     {"backup", nullable_text(item.backup)},
                     {"state", item.state},
                     {"message", nullable_text(item.message)}});
  }
  json progress = {{"phase", nullable_text(job.progress.phase)}, {"done_bytes", job.progress.done_bytes},
                   {"total_bytes", job.progress.total_bytes},    {"files", job.progress.files},
                   {"read_bytes", job.progress.read_bytes},      {"transferred_bytes", job.progress.transferred_bytes}};
  json error;
  if (job.error != Errc::ok) error = {{"code", errc_name(job.error)}, {"message", job.error_message}};
  const auto* restore = std::get_if<backup::RestoreRequest>(&job.request.what);
  return {{"id", job.id.to_string()},
          {"type", kBackupJobTypes.at(job.request.what.index())},
          {"state", kBackupJobStates.at(std::to_underlying(job.state))},
          {"remote", nullable_text(job.request.remote)},
          {"schedule", nullable_text(job.schedule)},
          {"backup", nullable_text(backup_in_request(job.request))},
          {"name", restore != nullptr ? json(restore->target.name) : json()},
          {"progress", std::move(progress)},
          {"items", std::move(items)},
          {"error", std::move(error)},
          {"created_unix_ns", nullable_time(job.created_unix_ns)},
          {"finished_unix_ns", nullable_time(job.finished_unix_ns)}};
}

}  // namespace cairn::admin
