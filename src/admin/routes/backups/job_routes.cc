// Starting, watching and ending the jobs that back up, restore, verify and prune.
#include <fmt/format.h>

#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/routes/backups/members.h"
#include "admin/routes/groups.h"
#include "backup/backup_manager.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxRestorePathBytes = 4096;

Result<int64_t> unix_ns_member(const json& body, const char* name) {
  TRY(const uint64_t unix_ns, number_member(body, name, 0));
  if (!std::in_range<int64_t>(unix_ns)) return Error(Errc::invalid_argument, fmt::format("'{}' is too large", name));
  return static_cast<int64_t>(unix_ns);
}

Result<std::map<std::string, std::string>> pool_map_member(const json& body) {
  std::map<std::string, std::string> pools;
  if (!has_member(body, "pools")) return pools;
  constexpr const char* kForm = "'pools' must be an object that maps old pool names to new ones";
  if (!body["pools"].is_object()) return Error(Errc::invalid_argument, kForm);
  for (const auto& [from, to] : body["pools"].items()) {
    if (from.empty() || !to.is_string() || to == "") return Error(Errc::invalid_argument, kForm);
    pools[from] = to.get<std::string>();
  }
  return pools;
}

using JobMethod = Task<Result<backup::Job>> (backup::BackupManager::*)(Id128, client::CallContext);

// Adds the body's "remote" and "as_of_unix_ns" to the request.
JsonTask submit_job(const Call& call, const json& body, backup::JobRequest request) {
  CO_TRY(revise_text(request.remote, body, "remote", kMaxNameBytes));
  if (request.remote.empty())
    co_return Error(Errc::invalid_argument, "'remote' must name a remote; see 'cairn remote list'");
  CO_TRY(request.as_of_unix_ns, unix_ns_member(body, "as_of_unix_ns"));
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const backup::Job job, co_await call.api.backups->submit(std::move(request), call.client_context()));
  co_return backup_job_json(job);
}

JsonTask create_backup(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote", "volumes", "file_systems", "labels", "all", "snapshot",
                                                    "group", "full", "accept_rollback"}));
  backup::BackupRequest request;
  CO_TRY(revise_selection(request.selection, body));
  CO_TRY(request.snapshot, text_member(body, "snapshot", kMaxNameBytes));
  CO_TRY(request.group, flag_member(body, "group"));
  CO_TRY(request.full, flag_member(body, "full"));
  CO_TRY(request.accept_rollback, flag_member(body, "accept_rollback"));
  co_return co_await submit_job(call, body, {.what = std::move(request)});
}

JsonTask restore_backup(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote", "name", "pool", "paths", "directory", "standby",
                                                    "no_target", "as_of_unix_ns"}));
  backup::RestoreRequest request{.backup = call.name};
  CO_TRY(request.target.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(request.target.pool, text_member(body, "pool", kMaxNameBytes));
  CO_TRY(revise_list(request.target.paths, body, "paths", kMaxRestorePathBytes));
  CO_TRY(request.target.directory, text_member(body, "directory", kMaxRestorePathBytes));
  CO_TRY(request.standby, flag_member(body, "standby"));
  CO_TRY(const bool no_target, flag_member(body, "no_target"));
  if (no_target && !request.target.directory.empty())
    co_return Error(Errc::invalid_argument, "'no_target' needs a new volume or file system, so leave out 'directory'");
  request.target.attach = !no_target;
  if (request.target.name.empty())
    co_return Error(Errc::invalid_argument, "'name' must name the volume or file system to restore to");
  co_return co_await submit_job(call, body, {.what = std::move(request)});
}

JsonTask verify_backup(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote", "as_of_unix_ns"}));
  co_return co_await submit_job(call, body, {.what = backup::VerifyRequest{.backup = call.name}});
}

JsonTask remove_backup(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"remote"}));
  co_return co_await submit_job(call, body, {.what = backup::PruneRequest{.backup = call.name}});
}

JsonTask prune_remote(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"foreign_chain"}));
  backup::PruneRequest request;
  CO_TRY(request.foreign_chain, text_member(body, "foreign_chain", kMaxNameBytes));
  co_return co_await submit_job(call, body, {.remote = call.name, .what = std::move(request)});
}

JsonTask restore_everything(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"cluster", "before_unix_ns", "pools", "configuration_only",
                                                    "dry_run", "as_of_unix_ns"}));
  backup::ClusterRestoreRequest request;
  CO_TRY(const std::string cluster, text_member(body, "cluster", kMaxNameBytes));
  if (!cluster.empty()) {
    const auto id = Id128::parse(cluster.size() == 8 ? cluster + std::string(24, '0') : cluster);
    if (!id)
      co_return Error(Errc::invalid_argument,
                      "'cluster' must be 32 hexadecimal digits, or the first 8; see 'cairn backup list'");
    request.cluster = *id;
  }
  CO_TRY(request.before_unix_ns, unix_ns_member(body, "before_unix_ns"));
  CO_TRY(request.pools, pool_map_member(body));
  CO_TRY(request.configuration_only, flag_member(body, "configuration_only"));
  CO_TRY(request.dry_run, flag_member(body, "dry_run"));
  co_return co_await submit_job(call, body, {.remote = call.name, .what = std::move(request)});
}

JsonTask list_jobs(const Call& call) {
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const auto jobs, co_await call.api.backups->jobs(call.client_context()));
  co_return json{{"jobs", json_list(jobs, &backup_job_json)}};
}

JsonTask call_on_job(const Call& call, JobMethod method) {
  const auto id = Id128::parse(call.name);
  if (!id) co_return Error(Errc::not_found, fmt::format("job '{}' does not exist; see 'cairn backup jobs'", call.name));
  CO_TRY(require_backups(call.api.backups));
  CO_TRY(const backup::Job job, co_await (call.api.backups->*method)(*id, call.client_context()));
  co_return backup_job_json(job);
}

JsonTask get_job(const Call& call) { return call_on_job(call, &backup::BackupManager::job); }

JsonTask cancel_job(const Call& call) { return call_on_job(call, &backup::BackupManager::cancel); }

JsonTask promote_job(const Call& call) { return call_on_job(call, &backup::BackupManager::promote); }

}  // namespace

std::vector<Route> backup_job_routes() {
  const auto starts_job = [](std::string_view path, Roles roles, Handler::JsonFunction function) {
    return Route{"POST", path, roles, {function, 202}, Input::body, Trait::volumes};
  };
  return {
      starts_job("/v1/backups", kOperators, &create_backup),
      starts_job("/v1/backups/{}/restore", kOperators, &restore_backup),
      starts_job("/v1/backups/{}/verify", kOperators, &verify_backup),
      starts_job("/v1/backups/{}/remove", kAdministrators, &remove_backup),
      starts_job("/v1/remotes/{}/prune", kAdministrators, &prune_remote),
      starts_job("/v1/remotes/{}/restore", kAdministrators, &restore_everything),
      {"GET", "/v1/backup-jobs", kViewers, &list_jobs, Input::none, Trait::volumes},
      {"GET", "/v1/backup-jobs/{}", kViewers, &get_job, Input::none, Trait::volumes},
      {"POST", "/v1/backup-jobs/{}/cancel", kOperators, &cancel_job, Input::none, Trait::volumes},
      {"POST", "/v1/backup-jobs/{}/promote", kOperators, &promote_job, Input::none, Trait::volumes},
  };
}

}  // namespace cairn::admin
