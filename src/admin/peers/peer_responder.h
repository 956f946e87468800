// PeerResponder: this node's part of a history, a sample, the audit log or a support bundle.
//
// Paths under /peer are not routes: only other nodes can reach them, after the route that asks has checked the role.
#pragma once

#include <nlohmann/json.hpp>
#include <string_view>

#include "admin/message.h"
#include "admin/monitoring/audit_source.h"
#include "admin/monitoring/monitor.h"
#include "admin/node_view.h"
#include "reactor/task.h"

namespace cairn::admin {

inline constexpr std::string_view kPeerAudit = "/peer/audit";      // AuditSearch -> vector<AuditEntry>
inline constexpr std::string_view kPeerHistory = "/peer/history";  // range and first slot -> vector<HistorySlot>
inline constexpr std::string_view kPeerSample = "/peer/sample";    // layers -> Sample
inline constexpr std::string_view kPeerSupport = "/peer/support";  // -> the node's part of a support bundle

class PeerResponder {
 public:
  // `monitor` is null on a node that measures no load, and `audit` on one that stores no entries.
  PeerResponder(NodeView& node, Monitor* monitor, AuditSource* audit) : node_(node), monitor_(monitor), audit_(audit) {}

  // Only for forwarded requests.
  Task<Response> respond(const Request* request);

 private:
  Task<Response> own_support_bundle();

  NodeView& node_;
  Monitor* monitor_;
  AuditSource* audit_;
};

// A part that has failed has its error in the bundle.
nlohmann::json bundle_part(const Response& response);

}  // namespace cairn::admin
