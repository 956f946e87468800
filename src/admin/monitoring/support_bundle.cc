// GET /v1/support-bundle: what somebody needs who is to find a cluster's problem from afar. It has no credential and no
// stored data.
#include <ranges>
#include <string>
#include <string_view>
#include <utility>

#include "admin/monitoring/redaction.h"
#include "admin/routing/peers.h"
#include "base/recent_log.h"
#include "version/build_version.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

// A part that has failed has its error in the bundle.
json bundle_part(const Response& response) { return json::parse(response.body, nullptr, false); }

// Most series of most reactors are zero.
json metrics_in_use(std::string_view text) {
  json lines = json::array();
  for (const auto range : std::views::split(text, '\n')) {
    const std::string_view line(range);
    const bool is_zero = line.ends_with(" 0") || line.ends_with(" 0.000000");
    if (!line.empty() && !line.starts_with('#') && !is_zero) lines.push_back(line);
  }
  return lines;
}

}  // namespace

Task<Response> Api::own_support_bundle(const Request* request) {
  const Call call{*request, "", context_.rng};
  json settings = json::object();
  for (const ConfigRow& row : context_.node.config()) {
    if (row.origin != "default") settings[row.name] = redact_urls(row.value);
  }
  json log = json::array();
  for (const std::string& line : log::recent_lines()) log.push_back(redact_urls(line));
  json part = {
      {"settings", std::move(settings)}, {"log", std::move(log)}, {"metrics", metrics_in_use(context_.node.metrics())}};
  part["status"] = bundle_part(co_await status(call));
  part["scrub"] = bundle_part(co_await show_scrub(call));
  co_return json_response(part);
}

Task<Response> Api::support_bundle(const Call& call) {
  json bundle = {{"version", build_version()}, {"created_unix_ns", context_.wall_clock.unix_ns()}};
  bundle["health"] = bundle_part(co_await health(call));
  Request of_history = call.request;
  for (const char* range : {"hour", "day"}) {
    for (const char* source : {"clients", "devices"}) {
      of_history.query = std::string("range=") + range + "&source=" + source;
      bundle["history"][range][source] = bundle_part(co_await history({of_history, "", context_.rng}));
    }
  }
  bundle["nodes"] = bundle["silent"] = json::array();
  for (const NodeResponse& node : co_await ask_each_node(call, kPeerSupport, ""))
    bundle[node.response.status == 200 ? "nodes" : "silent"].push_back(node.to_json());
  co_return json_response(bundle);
}

}  // namespace cairn::admin
