// Dispatcher: takes a request through its stages, in this order:
//
//   route -> token -> role -> unused input -> forwarding -> scope -> Idempotency-Key -> handler -> audit log
//
// Only the node that has received a change from the client logs it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "admin/auth/access_control.h"
#include "admin/forwarding/request_forwarder.h"
#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/peers/peer_responder.h"
#include "admin/routing/route.h"
#include "admin/routing/route_table.h"
#include "reactor/task.h"

namespace cairn::admin {

class Dispatcher {
 public:
  struct Stages {
    const RouteTable& routes;
    AccessControl access;
    RequestForwarder forwarder;
    PeerResponder peers;
  };

  Dispatcher(const Stages& stages, Services& api) : stages_(stages), api_(api) {}

  Task<Response> dispatch(Request request);

 private:
  // The stages whose outcome the audit log records. `node` is the one that the path named.
  Task<Response> serve(const Route* route, const Request* request, std::string_view argument,
                       std::optional<std::string> node);

  Stages stages_;
  Services& api_;
};

}  // namespace cairn::admin
