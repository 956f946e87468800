#include "admin/routes/checks/repair_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>
#include <vector>

#include "block/catalog.h"
#include "client/pagers.h"
#include "cluster/survey.h"
#include "control/placement.h"
#include "file/lost_files.h"
#include "reactor/backoff.h"
#include "replica/unconfirmed_repairs.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

// Each reactor hands its new repairs to the system group twice a second.
constexpr Duration kPendingRepairsPoll = milliseconds(250);
constexpr Duration kPendingRepairsTimeout = seconds(5);

bool has_pending_repairs(const cluster::Survey& survey) {
  const Alarm pending = replica::UnconfirmedRepair::pending_alarm();
  return std::ranges::any_of(survey.nodes, [&](const auto& node) {
    const auto& report = node.second.report;
    return report && std::ranges::count(report->alarms, pending.what, &Alarm::what) > 0;
  });
}

// Clones and merges carry a page into other layers, so any volume of the family may have it.
json volumes_with_repair(const block::Catalog& catalog, const replica::UnconfirmedRepair& repair) {
  const uint64_t family = block::LayerId::of_chunk(repair.chunk).family;
  const uint64_t offset =
      uint64_t{block::LayerId::number_of_chunk(repair.chunk)} * engine::kChunkBytes + repair.range.offset;
  json volumes = json::array();
  for (const auto& [name, volume] : catalog.volumes) {
    if (volume.layer.family == family) volumes.push_back({{"name", name}, {"offset", offset}});
  }
  return volumes;
}

json files_with_repair(const file::LostFileReport& users, const replica::UnconfirmedRepair& repair) {
  auto chunk = control::VersionedChunk::of(repair.chunk);
  chunk.version = 0;
  json files = json::array();
  for (const auto& user : users.names) {
    if (user.chunk != chunk.id()) continue;
    files.push_back(
        {{"file_system", user.file_system}, {"path", user.path}, {"offset", user.offset + repair.range.offset}});
  }
  return files;
}

}  // namespace

Task<bool> await_pending_repairs(cluster::Operations* cluster, Loop* loop, CancelToken cancel) {
  Backoff backoff(*loop, {kPendingRepairsPoll}, loop->now() + kPendingRepairsTimeout, cancel);
  while (has_pending_repairs(co_await cluster->survey())) {
    if (!co_await backoff.wait()) co_return false;
  }
  co_return true;
}

JsonTask report_repairs(file::FileClient* files, bool accepts, CancelToken cancel) {
  client::Client& client = files->client();
  const client::CallContext context{.cancel = cancel};
  client::KeyPager pages(client, control::kSystemGroup, replica::UnconfirmedRepair::all_keys());
  CO_TRY(const auto items, co_await pages.next(context));
  json report = {{"repairs", json::array()},
                 {"unchecked_file_systems", json::array()},
                 {"more", pages.more()},
                 {"accepted", accepts}};
  if (items.empty()) co_return report;
  std::vector<replica::UnconfirmedRepair> repairs;
  std::set<engine::ChunkId> chunks;
  kv::Batch deletes;
  for (const kv::KeyValue& item : items) {
    deletes.mutations.push_back({.key = item.key, .value = std::nullopt});
    if (const auto repair = replica::UnconfirmedRepair::of_key(item.key))
      chunks.insert(repairs.emplace_back(*repair).chunk);
  }
  CO_TRY(const block::Catalog catalog, co_await block::Catalog::load(client, context));
  file::LostFiles finder(*files, {}, chunks);
  CO_TRY(const file::LostFileReport users, co_await finder.find_users(cancel));
  report["unchecked_file_systems"] = users.unchecked;
  for (const replica::UnconfirmedRepair& repair : repairs) {
    report["repairs"].push_back({{"chunk", repair.chunk.to_string()},
                                 {"bytes", repair.range.length},
                                 {"volumes", volumes_with_repair(catalog, repair)},
                                 {"files", files_with_repair(users, repair)}});
    co_await files->loop().yield();
  }
  if (!accepts) co_return report;
  if (!users.unchecked.empty()) {
    co_return Error(Errc::unavailable, "file system " + users.unchecked.front() +
                                           " can't be searched for repaired files; bring it back or remove it first");
  }
  CO_TRY(co_await client.kv_batch(control::kSystemGroup, std::move(deletes), mem::Purpose::internal, context));
  co_return report;
}

}  // namespace cairn::admin
