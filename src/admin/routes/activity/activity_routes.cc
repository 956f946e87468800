// The I/O statistics and rate limits of volumes.
#include <string>
#include <utility>
#include <vector>

#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/activity/volume_figures.h"
#include "admin/routes/groups.h"
#include "admin/routes/volumes/volume_routes.h"
#include "block/edit_steps.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::admin {

namespace {

// A burst goes with its rate, and when the rate is raised beyond it.
uint64_t kept_burst(uint64_t rate, uint64_t burst) { return rate == 0 || rate > burst ? 0 : burst; }

// What the body doesn't name stays. An empty body removes all limits.
Result<block::Limits> change_limits(block::Limits limits, const json& body) {
  if (body.empty()) return block::Limits{};
  TRY(limits.iops, number_member(body, "iops", limits.iops));
  TRY(limits.burst_iops, number_member(body, "burst_iops", kept_burst(limits.iops, limits.burst_iops)));
  TRY(limits.bytes_per_second, rate_member(body, "bytes_per_second", limits.bytes_per_second));
  const uint64_t burst = kept_burst(limits.bytes_per_second, limits.burst_bytes_per_second);
  TRY(limits.burst_bytes_per_second, rate_member(body, "burst_bytes_per_second", burst));
  return limits;
}

JsonTask volume_activity(const Call& call) {
  CO_TRY(auto page, Page::parse(call.request, {"volume"}, Page::OtherQuery::check));
  const block::Activities activities = co_await call.api.node.volumes().activity();
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  CO_TRY(const auto only, volume_filter(call.request, page, catalog));
  for (const auto& [name, volume] : catalog.volumes) {
    if (only.value_or(volume.id) != volume.id || block::is_staged(volume)) continue;
    const auto at = activities.volumes.find(volume.id);
    if ((at == activities.volumes.end() && !only) || !page.take(name)) continue;
    json& one = page.add(describe(at == activities.volumes.end() ? block::Activity{} : at->second));
    one["name"] = name;
  }
  json answer = page.answer("volumes");
  answer["time_us"] = call.api.clock.now().ns / 1000;
  co_return answer;
}

JsonTask limit_volume(const Call& call) {
  CO_TRY(const auto body,
         parse_body(call.request, {"iops", "burst_iops", "bytes_per_second", "burst_bytes_per_second"}));
  const std::string& name = call.name;
  block::Limits limits;
  const auto revise = [&](block::Limits before) {
    auto changed = change_limits(before, body);
    limits = changed.value_or(before);
    return changed;
  };
  CO_TRY(co_await call.api.node.volumes().limit(name, revise, call.client_context()));
  co_return json{{"name", volume_name(call.api.node.volumes().catalog(), name)}, {"limits", describe(limits)}};
}

}  // namespace

json describe(const block::Limits& limits) {
  return {{"iops", limits.iops},
          {"burst_iops", limits.burst_iops},
          {"bytes_per_second", limits.bytes_per_second},
          {"burst_bytes_per_second", limits.burst_bytes_per_second}};
}

json describe(const block::Activity& activity) {
  json out = {{"limit_waits", activity.waits}, {"limit_waited_us", activity.waited_us}};
  for (size_t i = 0; i < activity.counts.size(); ++i) {
    const block::OperationCounts& counts = activity.counts[i];
    json durations = json::array();
    for (size_t bucket = 0; bucket < counts.durations.size(); ++bucket) {
      if (counts.durations[bucket] == 0) continue;
      durations.push_back(
          {{"below_us", block::OperationCounts::bound_us(bucket)}, {"operations", counts.durations[bucket]}});
    }
    out[std::string(block::name_of(static_cast<block::Operation>(i)))] = {{"operations", counts.operations()},
                                                                          {"bytes", counts.bytes},
                                                                          {"errors", counts.errors},
                                                                          {"total_us", counts.total_us},
                                                                          {"durations", std::move(durations)}};
  }
  return out;
}

std::vector<Route> activity_routes() {
  return {
      {"POST", "/v1/volumes/{}/limit", kProvisioners, &limit_volume, Input::body, Trait::volumes},
      {"GET", "/v1/activity/volumes", kAllRoles, &volume_activity, Input::page, Trait::volumes},
  };
}

}  // namespace cairn::admin
