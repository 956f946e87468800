#include "admin/peers/peer_responder.h"

#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "admin/monitoring/redaction.h"
#include "admin/requests/json_response.h"
#include "admin/routes/node/node_routes.h"
#include "base/assert.h"
#include "base/recent_log.h"
#include "file/codec.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

Response encoded_response(std::string bytes) {
  return {.content_type = "application/octet-stream", .body = std::move(bytes)};
}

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

json bundle_part(const Response& response) { return json::parse(response.body, nullptr, false); }

Task<Response> PeerResponder::respond(const Request* request) {
  ASSERT(request->forwarded);
  if (request->path == kPeerSupport && request->principal->role == Role::administrator)
    co_return co_await own_support_bundle();
  if (AuditSearch search; request->path == kPeerAudit && request->principal->role == Role::administrator &&
                          audit_ != nullptr && file::decode(request->body, search)) {
    const auto entries = co_await audit_->find(std::move(search));
    co_return entries ? encoded_response(file::encode(*entries)) : error_response(entries.error());
  }
  if (monitor_ == nullptr) co_return error_response(Error(Errc::unsupported, "it measures no load"));
  uint8_t range = 0;
  int64_t first = 0;
  if (request->path == kPeerHistory && file::decode(request->body, range, first) && range < kHistoryRanges.size())
    co_return encoded_response(file::encode(monitor_->history().slots(range, first)));
  if (std::vector<engine::ChunkId> layers; request->path == kPeerSample && file::decode(request->body, layers)) {
    const Result<Sample> sample = co_await monitor_->sample(std::move(layers));
    co_return sample ? encoded_response(file::encode(*sample)) : error_response(sample.error());
  }
  co_return error_response(Error(Errc::unsupported, "it does not know this request of another node"));
}

Task<Response> PeerResponder::own_support_bundle() {
  json settings = json::object();
  for (const ConfigRow& row : node_.config()) {
    if (row.origin != "default") settings[row.name] = redact_urls(row.value);
  }
  json part = {{"settings", std::move(settings)},
               {"log", json_list(log::recent_lines(), &redact_urls)},
               {"metrics", metrics_in_use(node_.metrics())}};
  part["status"] = bundle_part(json_or_error(co_await status_json(node_), 200));
  part["scrub"] = bundle_part(json_or_error(co_await scrub_json(node_, false), 200));
  co_return json_response(part);
}

}  // namespace cairn::admin
