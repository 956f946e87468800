// A route and its handler. openapi/openapi.json describes each route, and a test compares the two.
//
// Only administrators may use a route that creates or reveals a credential, grants access to objects, changes the
// cluster's members or redundancy, or gives up data. A route for provisioners must be known to auth/scope.cc.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "admin/api.h"
#include "admin/console/login_limiter.h"
#include "admin/message.h"
#include "admin/requests/json_response.h"
#include "base/rng.h"
#include "client/client.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {

using nlohmann::json;

enum class Input { none, body, query, page };

enum class Trait {
  none,
  open,     // needs no token, and says nothing secret
  monitor,  // takes a remembered token while the system group is unavailable
  metrics,  // the same, and open for callers on this machine
  volumes,  // served by the volume manager, once it knows which volumes there are
};

class FanOut;

// What the requests of one node share.
struct Services : Api::Context {
  FanOut& fan_out;
  LoginLimiter password_attempts{};            // of users who change their own
  std::set<std::string> updating_schedules{};  // between the read and the write of an update
};

// A routed request. It outlives its handler's task.
struct Call {
  static constexpr Duration kTimeout = seconds(30);

  Services& api;
  const Request& request;
  std::string name;  // what "{}" in the route's path matched, decoded
  Rng& secrets;      // for those that the response reveals
  CancelToken cancel{};
  mutable bool found_existing = false;  // set by an idempotent create that returns JSON, whose status is then 200

  object::Directory& directory() const { return api.objects.directory(); }
  // Each operation of a handler gets its own deadline.
  object::CallContext within(Duration timeout = kTimeout) const {
    return {.deadline = api.clock.now() + timeout, .cancel = cancel};
  }
  client::CallContext client_context() const { return {.deadline = api.clock.now() + kTimeout, .cancel = cancel}; }
};

// A function that returns JSON, or one that chooses the status and the content type itself.
//
// Invariant: exactly one of the two functions is set.
class Handler {
 public:
  using ResponseFunction = Task<Response> (*)(const Call&);
  using JsonFunction = JsonTask (*)(const Call&);

  // NOLINTBEGIN(google-explicit-constructor): a row of a route table names just the function
  Handler(ResponseFunction function) : response_function_(function) {}
  Handler(JsonFunction function, int success_status = 200)
      : json_function_(function), success_status_(success_status) {}
  // NOLINTEND(google-explicit-constructor)

  Task<Response> operator()(const Call& call) const;

 private:
  ResponseFunction response_function_ = nullptr;
  JsonFunction json_function_ = nullptr;
  int success_status_ = 200;
};

struct Route {
  std::string_view method;
  std::string_view path;  // may have "{}", which matches one segment
  Roles roles;
  Handler handler;
  // Of a route that changes something: what its handler reads. Anything else is refused rather than ignored.
  Input input = Input::none;
  Trait trait = Trait::none;
  // Of a route that takes an Idempotency-Key: the response of `handler` for what it has created with these secrets, or
  // 404. It changes nothing.
  std::optional<Handler> recall{};
};

}  // namespace cairn::admin
