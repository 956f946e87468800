// The checks for leaked and lost data, and the confirmation of the clock.
#include <algorithm>
#include <iterator>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routes/checks/repair_report.h"
#include "admin/routes/checks/versioned_orphans.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "admin/routes/volumes/volume_routes.h"
#include "base/time.h"
#include "control/pool_names.h"
#include "control/pools.h"
#include "file/client/file_client.h"
#include "file/lost_files.h"
#include "object/core.h"
#include "object/janitor.h"
#include "object/lost_keys.h"
#include "object/object_store.h"
#include "reactor/scope.h"

namespace cairn::admin {
namespace {

json lost_files_json(const file::LostFileReport& report) {
  json names = json::array();
  for (const auto& name : report.names) names.push_back({{"file_system", name.file_system}, {"path", name.path}});
  return {{"checked", report.files},
          {"lost", report.lost},
          {"names", std::move(names)},
          {"unchecked_file_systems", report.unchecked}};
}

// Also those that are only on a missing device, and whose keys can still be read.
Task<Result<std::set<engine::GroupId>>> groups_without_chunks(NodeView& node, std::set<engine::GroupId> unavailable) {
  CO_TRY(const NodeStatus status, co_await node.status());
  // The status has only this node's replicas.
  if (status.cluster.nodes.size() > 1) co_return unavailable;
  std::set<engine::GroupId> missing;
  std::set<engine::GroupId> present;
  for (const GroupStatus& group : status.groups) {
    const auto device = std::ranges::find(status.devices, group.device, &DeviceStatus::id);
    (device != status.devices.end() && !device->missing.empty() ? missing : present).emplace(group.id);
  }
  std::ranges::set_difference(missing, present, std::inserter(unavailable, unavailable.end()));
  co_return unavailable;
}

Error no_storage_client() { return {Errc::unsupported, "this process can't do that; ask a storage node"}; }

object::Base object_base(const Call& call, Scope& scope) {
  file::FileClient& files = *call.api.files;
  return {.loop = files.loop(), .client = files.client(), .wall = call.api.wall_clock, .background = scope};
}

JsonTask handle_orphans(const Call& call, VersionedOrphans::Action action, CancelToken cancel) {
  const bool deletes = action == VersionedOrphans::Action::remove;
  if (deletes && call.api.files == nullptr) co_return no_storage_client();
  CO_TRY(const object::OrphanReport report, co_await call.api.node.check_orphans(deletes, cancel));
  json answer = {{"chunks", report.chunks},
                 {"referenced", report.referenced},
                 {"queued", report.queued},
                 {"in_flight", report.in_flight},
                 {"orphans", report.orphans},
                 {"examples", report.examples},
                 {"skipped_pools", report.skipped_pools},
                 {"deleted", deletes}};
  if (call.api.files == nullptr) co_return answer;
  Scope scope(call.api.files->loop());
  const object::Base base = object_base(call, scope);
  CO_TRY(const auto others, co_await VersionedOrphans::find(base, report.unavailable_groups, action, cancel));
  answer["volumes_and_files"] = {{"chunks", others.chunks}, {"orphans", others.orphans}};
  for (const control::PoolId pool : others.skipped_pools) {
    const std::string name(control::name_of(base.client.map(), pool));
    if (std::ranges::count(report.skipped_pools, name) == 0) answer["skipped_pools"].push_back(name);
  }
  co_return answer;
}

JsonTask check_orphans(const Call& call) { return handle_orphans(call, VersionedOrphans::Action::count, call.cancel); }

JsonTask delete_orphans(const Call& call) {
  return handle_orphans(call, VersionedOrphans::Action::remove, call.cancel);
}

JsonTask check_lost(const Call& call) {
  NodeView& node = call.api.node;
  CO_TRY(const object::LostReport report, co_await node.find_lost(call.cancel));
  json names = json::array();
  for (const auto& name : report.names) {
    names.push_back({{"bucket", name.bucket}, {"key", name.key}, {"version", name.version}});
    if (!name.upload.empty()) names.back()["upload"] = name.upload;
  }
  json answer = {{"objects", report.objects},
                 {"lost", report.lost},
                 {"hidden_groups", report.hidden_groups},
                 {"names", std::move(names)}};
  answer["buckets"] = report.buckets;
  json& spans = answer["key_ranges"] = json::array();
  for (const auto& [bucket, span] : report.keys)
    spans.push_back({{"bucket", bucket}, {"begin", span.begin}, {"end", span.end}});
  CO_TRY(const auto unavailable, co_await groups_without_chunks(node, report.unavailable_groups));
  // As long as the volumes aren't known, an empty list would say that none has lost anything.
  if (const auto volumes = co_await node.volumes().find_lost(unavailable, call.client_context())) {
    answer["volumes"] = *volumes;
    // Some have lost nothing unless their groups are given up. Only the manager's node has the catalog in memory.
    if (!unavailable.empty() && !volumes->empty()) {
      CO_TRY(const auto lost, co_await node.volumes().find_lost({}, call.client_context()));
      for (const std::string& name : *volumes) {
        if (!std::ranges::binary_search(lost, name)) answer["unavailable_volumes"].push_back(name);
      }
    }
  }
  if (call.api.files == nullptr) co_return answer;
  std::set<engine::ChunkId> suspects = co_await node.corrupt_chunks();
  std::erase_if(suspects, [&](const auto& chunk) {
    return unavailable.contains(call.api.files->client().group_of_chunk(chunk));
  });
  if (answer.contains("volumes")) {
    CO_TRY(const auto ranges, co_await node.volumes().find_corrupt(suspects, std::nullopt, {.cancel = call.cancel}));
    add_corrupt_ranges(answer, ranges);
  }
  file::LostFiles finder(*call.api.files, unavailable, suspects);
  CO_TRY(const file::LostFileReport files, co_await finder.find(call.cancel));
  answer["files"] = lost_files_json(files);
  co_return answer;
}

JsonTask check_repairs(const Call& call) {
  if (call.api.files == nullptr) co_return no_storage_client();
  const bool is_complete =
      co_await await_pending_repairs(&call.api.node.cluster(), &call.api.files->loop(), call.cancel);
  CO_TRY(json report, co_await report_repairs(call.api.files, /*accepts=*/false, call.cancel));
  if (is_complete) co_return report;
  if (report["repairs"].empty())
    co_return Error(Errc::unavailable, "repairs are still being recorded; see cairn health, and try again");
  report["more"] = true;
  co_return report;
}

JsonTask accept_repairs(const Call& call) {
  if (call.api.files == nullptr) co_return no_storage_client();
  co_return co_await report_repairs(call.api.files, /*accepts=*/true, call.cancel);
}

JsonTask accept_bucket_loss(const Call& call) {
  if (call.api.files == nullptr) co_return no_storage_client();
  const auto bucket = co_await call.api.objects.find_bucket(call.name, call.within());
  Scope scope(call.api.files->loop());
  const object::Base base = object_base(call, scope);
  CO_TRY(const bool whole, co_await object::accept_lost_bucket(base, call.name, base.call(call.within())));
  if (whole) CO_TRY(co_await object::request_loss_search(base));
  if (whole && !bucket) co_return json{{"name", call.name}, {"key_ranges", 1}};
  if (!bucket) co_return naming("bucket", call.name, bucket.error());
  CO_TRY(const uint64_t spans, co_await object::accept_lost_keys(base, (*bucket)->id, base.call(call.within())));
  if (spans > 0) CO_TRY(co_await object::request_loss_search(base));
  co_return json{{"name", call.name}, {"key_ranges", spans}};
}

JsonTask accept_clock(const Call& call) {
  CO_TRY(const Duration jump, co_await call.api.node.accept_clock());
  co_return json{{"accepted", jump != Duration()}, {"jump_seconds", jump.ns / seconds(1).ns}};
}

}  // namespace

std::vector<Route> check_routes() {
  return {
      {"POST", "/v1/clock/accept", kAdministrators, &accept_clock},
      {"POST", "/v1/check/orphans", kOperators, &check_orphans},
      {"POST", "/v1/check/orphans/delete", kAdministrators, &delete_orphans},
      {"POST", "/v1/check/lost", kOperators, &check_lost},
      {"POST", "/v1/check/repairs", kOperators, &check_repairs},
      {"POST", "/v1/check/repairs/accept", kAdministrators, &accept_repairs},
      {"POST", "/v1/buckets/{}/accept-loss", kAdministrators, &accept_bucket_loss},
  };
}

}  // namespace cairn::admin
