// File systems, with their quotas, exports and snapshots.
#include <optional>
#include <utility>

#include "admin/file_routes.h"
#include "admin/share_routes.h"
#include "file/catalog.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

file::Catalog catalog_of(const ObjectCall& call) { return file::Catalog(*call.context.files); }
client::CallContext catalog_context(const ObjectCall& call) { return {.deadline = call.within().deadline}; }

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
  return {{"name", config.name},
          {"id", file_system.id.to_string()},
          {"pool", file_system.pool},
          {"available", file_system.available},
          {"created_unix_ns", config.created_unix_ns},
          {"usage", {{"bytes", usage.bytes}, {"files", usage.files}, {"available_bytes", usage.available_bytes}}},
          {"quota", {{"bytes", limit(config.quota_bytes)}, {"files", limit(config.quota_files)}}},
          {"smb_only", config.smb_only},
          {"exports", std::move(exports)},
          {"snapshots", std::move(snapshots)}};
}

// With this node's NFS address, or null if it serves none.
JsonTask with_nfs_address(const ObjectCall& call, Result<file::FileSystem> found) {
  CO_TRY(const file::FileSystem file_system, std::move(found));
  json answer = file_system_json(file_system);
  const std::string address = call.context.nfs_address();
  answer["nfs"] = address.empty() ? json() : json(address);
  co_return answer;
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

Result<std::optional<bool>> optional_flag_member(const json& body, const char* name) {
  if (!body.contains(name)) return std::optional<bool>();
  TRY(const bool flag, flag_member(body, name));
  return std::optional(flag);
}

}  // namespace

JsonTask list_file_systems(const ObjectCall& call) {
  CO_TRY(const auto all, co_await catalog_of(call).list(catalog_context(call)));
  json list = json::array();
  for (const file::FileSystem& file_system : all) list.push_back(file_system_json(file_system));
  co_return json{{"file_systems", std::move(list)}};
}

JsonTask create_file_system(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "bytes", "files", "pool"}));
  CO_TRY(std::string pool, text_member(body, "pool", kMaxNameBytes));
  CO_TRY(std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const file::op::SetQuota quota, quota_members(body));
  co_return co_await with_nfs_address(call, co_await catalog_of(call).create(std::move(name), quota, call.context.rng,
                                                                             catalog_context(call), std::move(pool)));
}

JsonTask show_file_system(const ObjectCall& call) {
  co_return co_await with_nfs_address(call, co_await catalog_of(call).find(call.name, catalog_context(call)));
}

JsonTask delete_file_system(const ObjectCall& call) {
  CO_TRY(const bool force, flag_parameter(call.request, "force"));
  CO_TRY(co_await check_has_no_shares(call));
  CO_TRY(co_await catalog_of(call).remove(call.name, force, catalog_context(call)));
  co_return json{{"deleted", call.name}};
}

JsonTask set_file_system_quota(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"bytes", "files"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'bytes', 'files' or both; 0 removes a limit");
  CO_TRY(const file::op::SetQuota quota, quota_members(body));
  co_return co_await with_nfs_address(call,
                                      co_await catalog_of(call).set_quota(call.name, quota, catalog_context(call)));
}

JsonTask allow_network(const ObjectCall& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"network", "read_only", "root_squash", "privileged_ports", "server_groups"}));
  file::op::SetExport change;
  CO_TRY(change.network, text_member(body, "network", kMaxNameBytes));
  CO_TRY(change.read_only, optional_flag_member(body, "read_only"));
  CO_TRY(change.root_squash, optional_flag_member(body, "root_squash"));
  CO_TRY(change.privileged_ports, optional_flag_member(body, "privileged_ports"));
  CO_TRY(const std::optional<bool> server_groups, optional_flag_member(body, "server_groups"));
  co_return co_await with_nfs_address(
      call, co_await catalog_of(call).set_export(call.name, change, catalog_context(call), server_groups));
}

JsonTask revoke_network(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"network"}));
  file::op::SetExport change{.remove = true};
  CO_TRY(change.network, text_member(body, "network", kMaxNameBytes));
  co_return co_await with_nfs_address(call,
                                      co_await catalog_of(call).set_export(call.name, change, catalog_context(call)));
}

JsonTask create_file_snapshot(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"name"}));
  CO_TRY(std::string name, text_member(body, "name", kMaxNameBytes));
  co_return co_await with_nfs_address(
      call, co_await catalog_of(call).create_snapshot(call.name, std::move(name), catalog_context(call)));
}

JsonTask delete_file_snapshot(const ObjectCall& call) {
  CO_TRY(std::string name, text_parameter(call.request, "name"));
  if (name.empty()) co_return Error(Errc::invalid_argument, "give the snapshot's name as the query parameter 'name'");
  co_return co_await with_nfs_address(
      call, co_await catalog_of(call).remove_snapshot(call.name, std::move(name), catalog_context(call)));
}

}  // namespace cairn::admin
