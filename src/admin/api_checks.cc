// The checks for leaked and lost data, and the confirmation of the clock.
#include <algorithm>

#include "admin/check_routes.h"
#include "file/lost_files.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

json lost_files_json(const file::LostFileReport& report) {
  json names = json::array();
  for (const auto& name : report.names) names.push_back({{"file_system", name.file_system}, {"path", name.path}});
  return {{"checked", report.files},
          {"lost", report.lost},
          {"names", std::move(names)},
          {"unchecked_file_systems", report.unchecked}};
}

// Also those of a missing device whose keys can still be read.
Task<Result<std::set<engine::GroupId>>> groups_without_chunks(NodeView& node, std::set<engine::GroupId> unavailable) {
  CO_TRY(const NodeStatus status, co_await node.status());
  if (status.cluster.is_cluster) co_return unavailable;
  for (const GroupStatus& group : status.groups) {
    const auto device = std::ranges::find(status.devices, group.device, &DeviceStatus::id);
    if (device != status.devices.end() && !device->missing.empty()) unavailable.emplace(group.id);
  }
  co_return unavailable;
}

}  // namespace

JsonTask check_orphans(const ObjectCall& call) {
  CO_TRY(const object::OrphanReport report, co_await call.context.node.check_orphans());
  co_return json{{"chunks", report.chunks},
                 {"referenced", report.referenced},
                 {"queued", report.queued},
                 {"in_flight", report.in_flight},
                 {"orphans", report.orphans},
                 {"examples", report.examples},
                 {"skipped_pools", report.skipped_pools}};
}

JsonTask check_lost(const ObjectCall& call) {
  NodeView& node = call.context.node;
  CO_TRY(const object::LostReport report, co_await node.find_lost());
  json names = json::array();
  for (const auto& name : report.names) {
    names.push_back({{"bucket", name.bucket}, {"key", name.key}, {"version", name.version}});
  }
  json answer = {{"objects", report.objects},
                 {"lost", report.lost},
                 {"hidden_groups", report.hidden_groups},
                 {"names", std::move(names)}};
  CO_TRY(const auto unavailable, co_await groups_without_chunks(node, report.unavailable_groups));
  // As long as the volumes aren't known, an empty list would say that none has lost anything.
  if (const auto volumes = co_await node.volumes().find_lost(unavailable, {.deadline = call.within().deadline})) {
    answer["volumes"] = *volumes;
  }
  if (call.context.files == nullptr) co_return answer;
  file::LostFiles finder(*call.context.files, unavailable);
  CO_TRY(const file::LostFileReport files, co_await finder.find());
  answer["files"] = lost_files_json(files);
  co_return answer;
}

JsonTask accept_clock(const ObjectCall& call) {
  CO_TRY(const Duration jump, co_await call.context.node.accept_clock());
  co_return json{{"accepted", jump != Duration()}, {"jump_seconds", jump.ns / seconds(1).ns}};
}

}  // namespace cairn::admin
