// The salvage of files that lack chunks after a loss.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "base/rng.h"
#include "file/client/file_client.h"
#include "file/salvage/salvage_plan.h"
#include "file/salvage/salvage_writer.h"

namespace cairn::admin {
namespace {

json damaged_file_json(const file::DamagedFile& damaged) {
  json chunks = json::array();
  for (const auto& [offset, gap] : damaged.gaps) {
    json versions = json_list(gap.survivors.versions, &Id128::to_string);
    chunks.push_back({{"offset", offset}, {"length", gap.length}, {"versions", std::move(versions)}});
  }
  return {{"path", damaged.path},
          {"uid", damaged.attributes.uid},
          {"size", damaged.attributes.size},
          {"lost_bytes", damaged.lost_bytes},
          {"doubtful", damaged.is_doubtful()},
          {"copy", damaged.has_survivors() ? json(damaged.copy_path()) : json()},
          {"missing_chunks", std::move(chunks)}};
}

Result<file::LostFiles::Window> salvage_window(const json& body) {
  constexpr uint64_t kMaxFiles = file::LostFileReport::kMaxNames;
  TRY(const uint64_t skip, number_member(body, "skip", 0));
  TRY(const uint64_t limit, number_member(body, "limit", kMaxFiles));
  if (limit == 0 || limit > kMaxFiles)
    return Error(Errc::invalid_argument, fmt::format("'limit' must be from 1 to {}", kMaxFiles));
  return file::LostFiles::Window{skip, limit};
}

JsonTask salvage_files(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"destination", "pool", "skip", "limit"}));
  CO_TRY(const std::string destination, text_member(body, "destination", kMaxNameBytes));
  CO_TRY(std::string pool, text_member(body, "pool", kMaxNameBytes));
  CO_TRY(const auto window, salvage_window(body));
  if (call.api.files == nullptr) co_return Error(Errc::unsupported, "this process can't do that; ask a storage node");
  CO_TRY(const file::FileSystem source, co_await file::Catalog(*call.api.files).find(call.name, call.client_context()));
  if (pool.empty()) pool = source.pool;
  CO_TRY(file::SalvagePlan plan, co_await file::SalvagePlan::make(*call.api.files, source, window, call.cancel));
  const auto copies = std::ranges::count_if(plan.files, &file::DamagedFile::has_survivors);
  const bool writes = !destination.empty() && copies > 0;
  if (writes) {
    file::SalvageWriter writer(*call.api.files, plan, call.cancel);
    CO_TRY(co_await writer.run(destination, pool, call.api.rng));
  }
  co_return json{{"destination", writes ? json(destination) : json()},
                 {"copies", copies},
                 {"bytes", plan.bytes()},
                 {"remaining", plan.remaining},
                 {"files", json_list(plan.files, &damaged_file_json)}};
}

}  // namespace

std::vector<Route> file_salvage_routes() {
  return {
      {"POST", "/v1/file-systems/{}/salvage", kAdministrators, &salvage_files, Input::body},
  };
}

}  // namespace cairn::admin
