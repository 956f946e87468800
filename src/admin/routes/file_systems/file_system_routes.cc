// File systems, with their quotas, exports and snapshots.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/labels.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/shares/share_store.h"
#include "base/rng.h"
#include "file/catalog.h"
#include "file/client/file_client.h"
#include "file/copy/snapshot_copy.h"
#include "file/snapshots/stored_records.h"

namespace cairn::admin {
namespace {

json file_system_json(const file::FileSystem& file_system) {
  const file::Config& config = file_system.config;
  const auto limit = [](uint64_t value) { return value == 0 ? json() : json(value); };
  json exports = json::array();
  for (const file::Export& rule : config.exports) {
    exports.push_back({{"network", rule.network},
                       {"read_only", rule.read_only},
                       {"root_squash", rule.root_squash},
                       {"privileged_ports", rule.privileged_ports},
                       {"server_groups", rule.server_groups}});
  }
  json snapshots = json::array();
  for (const file::Snapshot& snapshot : config.snapshots)
    snapshots.push_back({{"name", snapshot.name}, {"created_unix_ns", snapshot.created_unix_ns}});
  const file::Usage& usage = file_system.usage;
  json answer = {
      {"name", config.name},
      {"id", file_system.id.to_string()},
      {"pool", file_system.pool},
      {"available", file_system.available},
      {"created_unix_ns", config.created_unix_ns},
      {"usage", {{"bytes", usage.bytes}, {"files", usage.files}, {"available_bytes", usage.available_bytes}}},
      {"quota", {{"bytes", limit(config.quota_bytes)}, {"files", limit(config.quota_files)}}},
      {"smb_only", config.smb_only},
      {"exports", std::move(exports)},
      {"snapshots", std::move(snapshots)}};
  if (file_system.sessions > 0) answer["sessions"] = file_system.sessions;
  add_labels(answer, file_system.labels);
  return answer;
}

Result<file::op::SetQuota> quota_members(const json& body) {
  file::op::SetQuota quota;
  if (body.contains("bytes")) {
    TRY(quota.bytes, size_member(body, "bytes", 0));
  }
  if (body.contains("files")) {
    TRY(quota.files, number_member(body, "files", 0));
  }
  return quota;
}

// With the labels of a copy, a file system would pass for a complete one.
Result<void> check_leaves_copy_labels(const json& body) {
  for (const char* name : {file::kCopyOfLabel, file::kCopyPositionLabel}) {
    if (!has_member(body, "labels") || !body["labels"].contains(name)) continue;
    return Error(Errc::invalid_argument, fmt::format("only a copy changes the label '{}': leave it out", name));
  }
  return {};
}

// Empty: the file system is as a create asks for it.
std::string_view file_system_difference(const file::FileSystem& found, const file::op::SetQuota& quota,
                                        std::string_view pool, const ResourceLabels& labels) {
  if (!pool.empty() && found.pool != pool) return "another pool";
  if (found.config.quota_bytes != quota.bytes.value_or(0) || found.config.quota_files != quota.files.value_or(0))
    return "another quota";
  return includes_labels(found.labels, labels) ? "" : "other labels";
}

file::Catalog file_catalog(const Call& call) { return file::Catalog(*call.api.files); }

// With this node's NFS address, or null if it serves none.
JsonTask with_nfs_address(const Call& call, Result<file::FileSystem> found) {
  CO_TRY(const file::FileSystem file_system, std::move(found));
  json answer = file_system_json(file_system);
  const std::string address = call.api.nfs_address();
  answer["nfs"] = address.empty() ? json() : json(address);
  co_return answer;
}

JsonTask list_file_systems(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request, {"label"}));
  const auto selects = [&page](const std::string& name, const ResourceLabels& labels) {
    return page.has_labels(labels) && page.take(name);
  };
  CO_TRY(const auto all, co_await file_catalog(call).list(call.client_context(), selects));
  for (const file::FileSystem& file_system : all) page.add(file_system_json(file_system));
  co_return page.answer("file_systems");
}

JsonTask create_file_system(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "bytes", "files", "pool", "labels", "idempotent"}));
  CO_TRY(const std::string pool, text_member(body, "pool", kMaxNameBytes));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const file::op::SetQuota quota, quota_members(body));
  CO_TRY(check_leaves_copy_labels(body));
  CO_TRY(const ResourceLabels labels, revise_labels({}, body));
  CO_TRY(const bool idempotent, flag_member(body, "idempotent"));
  auto created = co_await file_catalog(call).create(name, quota, call.api.rng, call.client_context(), pool, labels);
  if (idempotent && created.code() == Errc::already_exists) {
    CO_TRY(created, co_await file_catalog(call).find(name, call.client_context()));
    if (const auto difference = file_system_difference(*created, quota, pool, labels); !difference.empty())
      co_return exists_with("file system", name, difference);
    call.found_existing = true;
  }
  co_return co_await with_nfs_address(call, std::move(created));
}

JsonTask update_file_system(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"labels"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'labels'");
  CO_TRY(check_leaves_copy_labels(body));
  const auto revise = [&body](ResourceLabels labels) { return revise_labels(std::move(labels), body); };
  co_return co_await with_nfs_address(call,
                                      co_await file_catalog(call).set_labels(call.name, revise, call.client_context()));
}

JsonTask show_file_system(const Call& call) {
  CO_TRY(const file::FileSystem found, co_await file_catalog(call).find(call.name, call.client_context()));
  CO_TRY(json answer, co_await with_nfs_address(call, found));
  const auto& snapshots = found.config.snapshots;
  if (snapshots.empty()) co_return answer;
  // The labels cost a scan, so the other routes leave them out.
  CO_TRY(auto labels, co_await file::read_snapshot_labels(
                          file::stored_records(call.api.files->client(), found.id, call.client_context())));
  for (size_t i = 0; i < snapshots.size(); ++i) add_labels(answer["snapshots"][i], labels[snapshots[i].number]);
  co_return answer;
}

JsonTask delete_file_system(const Call& call) {
  CO_TRY(const bool force, flag_parameter(call.request, "force"));
  CO_TRY(co_await ShareStore(call).check_has_no_shares(call.name));
  CO_TRY(co_await file_catalog(call).remove(call.name, force, call.client_context()));
  co_return json{{"deleted", call.name}};
}

JsonTask set_file_system_quota(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"bytes", "files"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'bytes', 'files' or both; 0 removes a limit");
  CO_TRY(const file::op::SetQuota quota, quota_members(body));
  co_return co_await with_nfs_address(call,
                                      co_await file_catalog(call).set_quota(call.name, quota, call.client_context()));
}

JsonTask allow_network(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"network", "read_only", "root_squash", "privileged_ports", "server_groups"}));
  file::op::SetExport change;
  CO_TRY(change.network, text_member(body, "network", kMaxNameBytes));
  CO_TRY(change.read_only, optional_flag_member(body, "read_only"));
  CO_TRY(change.root_squash, optional_flag_member(body, "root_squash"));
  CO_TRY(change.privileged_ports, optional_flag_member(body, "privileged_ports"));
  CO_TRY(const std::optional<bool> server_groups, optional_flag_member(body, "server_groups"));
  co_return co_await with_nfs_address(
      call, co_await file_catalog(call).set_export(call.name, change, call.client_context(), server_groups));
}

JsonTask revoke_network(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"network"}));
  file::op::SetExport change{.remove = true};
  CO_TRY(change.network, text_member(body, "network", kMaxNameBytes));
  co_return co_await with_nfs_address(call,
                                      co_await file_catalog(call).set_export(call.name, change, call.client_context()));
}

JsonTask create_file_snapshot(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "idempotent"}));
  CO_TRY(std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const bool idempotent, flag_member(body, "idempotent"));
  auto created = co_await file_catalog(call).create_snapshot(call.name, std::move(name), call.client_context());
  if (idempotent && created.code() == Errc::already_exists) {
    created = co_await file_catalog(call).find(call.name, call.client_context());
    call.found_existing = true;
  }
  co_return co_await with_nfs_address(call, std::move(created));
}

JsonTask copy_file_snapshot(const Call& call) {
  constexpr uint64_t kMaxWorkMs = 5000;
  CO_TRY(const json body, parse_body(call.request, {"source", "work_ms"}));
  CO_TRY(const std::string source, text_member(body, "source", kMaxNameBytes));
  CO_TRY(const uint64_t work_ms, number_member(body, "work_ms", kMaxWorkMs));
  const size_t at = source.find('@');
  if (at == std::string::npos) co_return Error(Errc::invalid_argument, "give 'source' as FILE_SYSTEM@SNAPSHOT");
  if (work_ms > kMaxWorkMs) co_return Error(Errc::invalid_argument, "'work_ms' can be at most 5000");
  const file::SnapshotCopy copy{.source = source.substr(0, at),
                                .snapshot = source.substr(at + 1),
                                .destination = call.name,
                                .work_time = milliseconds(static_cast<int64_t>(work_ms))};
  CO_TRY(const bool complete, co_await file::continue_copy(*call.api.files, copy, call.client_context()));
  CO_TRY(const file::FileSystem found, co_await file_catalog(call).find(call.name, call.client_context()));
  co_return json{{"complete", complete}, {"bytes", found.usage.bytes}, {"files", found.usage.files}};
}

JsonTask delete_file_snapshot(const Call& call) {
  CO_TRY(std::string name, text_parameter(call.request, "name"));
  if (name.empty()) co_return Error(Errc::invalid_argument, "give the snapshot's name as the query parameter 'name'");
  co_return co_await with_nfs_address(
      call, co_await file_catalog(call).remove_snapshot(call.name, std::move(name), call.client_context()));
}

}  // namespace

std::vector<Route> file_system_routes() {
  return {
      {"GET", "/v1/file-systems", kAllRoles, &list_file_systems, Input::page},
      {"POST", "/v1/file-systems", kProvisioners, {&create_file_system, 201}, Input::body},
      {"GET", "/v1/file-systems/{}", kAllRoles, &show_file_system},
      {"DELETE", "/v1/file-systems/{}", kProvisioners, &delete_file_system, Input::query},
      {"POST", "/v1/file-systems/{}/update", kProvisioners, &update_file_system, Input::body},
      {"POST", "/v1/file-systems/{}/quota", kProvisioners, &set_file_system_quota, Input::body},
      {"POST", "/v1/file-systems/{}/allow", kProvisioners, &allow_network, Input::body},
      {"POST", "/v1/file-systems/{}/revoke", kProvisioners, &revoke_network, Input::body},
      {"POST", "/v1/file-systems/{}/snapshots", kProvisioners, {&create_file_snapshot, 201}, Input::body},
      {"DELETE", "/v1/file-systems/{}/snapshots", kProvisioners, &delete_file_snapshot, Input::query},
      {"POST", "/v1/file-systems/{}/copy", kProvisioners, &copy_file_snapshot, Input::body},
  };
}

}  // namespace cairn::admin
