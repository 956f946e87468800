// The route that merges the audit entries of all nodes, newest first.
#include <fmt/format.h>

#include <functional>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/monitoring/audit_copies.h"
#include "admin/monitoring/audit_source.h"
#include "admin/peers/fan_out.h"
#include "admin/peers/peer_responder.h"
#include "admin/requests/query.h"
#include "admin/routes/groups.h"
#include "base/decimal.h"
#include "base/units.h"
#include "file/codec.h"

namespace cairn::admin {
namespace {

constexpr uint64_t kDefaultAuditPage = 50;
constexpr uint64_t kMaxAuditPage = 250;
// The nodes' own entries must stay readable while the system group is not.
constexpr Duration kAuditCopiesTimeout = seconds(3);
static_assert(kMaxAuditPage * log::kMaxAuditBytes < kMiB * 3 / 4, "a node's share must fit into one response");

// An entry's time, and its node.
using AuditPosition = std::pair<int64_t, Id128>;

Result<AuditPosition> parse_audit_cursor(std::string_view cursor) {
  if (cursor.empty()) return AuditPosition(INT64_MAX, Id128());
  const size_t dash = cursor.find('-');
  const auto unix_ns = parse_decimal<int64_t>(cursor.substr(0, dash));
  const auto node = Id128::parse(cursor.substr(dash + 1));
  if (dash == std::string_view::npos || !unix_ns || !node)
    return Error(Errc::invalid_argument, "'cursor' must be the next_cursor of the previous page");
  return AuditPosition(*unix_ns, *node);
}

json merge_audit_page(const std::vector<NodeResponse>& nodes, std::vector<AuditCopy> all, const AuditPosition& cursor,
                      uint64_t limit) {
  json silent = json::array();
  for (const NodeResponse& node : nodes) {
    for (const auto& share : decode_responses<std::vector<log::AuditEntry>>({node}, silent)) {
      for (const log::AuditEntry& entry : share) all.push_back({node.id, node.name, entry});
    }
  }
  std::map<AuditPosition, json, std::greater<>> newest;
  for (const AuditCopy& one : all) {
    const AuditPosition position(one.entry.unix_ns, one.node);
    if (position >= cursor) continue;
    newest[position] = {{"time_unix_ns", one.entry.unix_ns},
                        {"node_id", one.node.to_string()},
                        {"node_name", one.node_name},
                        {"text", one.entry.text}};
  }
  json page = {{"entries", json::array()}, {"next_cursor", nullptr}, {"silent", std::move(silent)}};
  for (auto& [position, entry] : newest) {
    page["entries"].push_back(std::move(entry));
    if (page["entries"].size() < limit) continue;
    if (newest.size() > limit) page["next_cursor"] = fmt::format("{}-{}", position.first, position.second.to_string());
    break;
  }
  return page;
}

JsonTask list_audit_entries(const Call& call) {
  CO_TRY(const Query query, Query::parse(call.request, {"limit", "cursor", "contains"}));
  CO_TRY(const uint64_t limit, query.number("limit", kDefaultAuditPage));
  if (limit == 0 || limit > kMaxAuditPage)
    co_return Error(Errc::invalid_argument, fmt::format("'limit' must be from 1 to {}", kMaxAuditPage));
  CO_TRY(const AuditPosition cursor, parse_audit_cursor(query.text("cursor")));
  // One more may be the cursor's own entry, and another shows that there is a next page.
  const AuditSearch search{.limit = limit + 2, .until_unix_ns = cursor.first, .contains = query.text("contains")};
  const std::vector<NodeResponse> nodes =
      co_await call.api.fan_out.ask_each_node(call.request, kPeerAudit, file::encode(search));
  Result<std::vector<AuditCopy>> copies = std::vector<AuditCopy>();
  const client::CallContext context{.deadline = call.api.clock.now() + kAuditCopiesTimeout, .cancel = call.cancel};
  if (call.api.client.map().is_cluster()) copies = co_await AuditCopies(call.api.client).find(search, context);
  json page = merge_audit_page(nodes, copies.value_or(std::vector<AuditCopy>()), cursor, limit);
  page["warnings"] = json::array();
  if (!copies) page["warnings"].push_back("the entries of removed nodes can't be read: " + copies.error().to_string());
  co_return page;
}

}  // namespace

std::vector<Route> audit_routes() {
  // Entries have the bodies of requests that only administrators may send.
  return {
      {"GET", "/v1/audit", kAdministrators, &list_audit_entries},
  };
}

}  // namespace cairn::admin
