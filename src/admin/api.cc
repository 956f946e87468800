#include "admin/api.h"

#include <utility>

#include "admin/auth/authenticator.h"
#include "admin/forwarding/envelope.h"
#include "admin/peers/fan_out.h"
#include "admin/routes/groups.h"
#include "admin/routing/route.h"
#include "admin/routing/route_table.h"
#include "admin/serving/dispatcher.h"

namespace cairn::admin {

Api::Api(Context context, std::string admin_token)
    : authenticator_(std::make_unique<Authenticator>(
          std::move(admin_token), context.client, context.clock, context.wall_clock,
          UserLogins(context.objects, context.passwords, context.clock, context.wall_clock, context.directories))),
      routes_(std::make_unique<RouteTable>(all_routes())),
      fan_out_(std::make_unique<FanOut>(*this, context.nodes, *authenticator_, context.clock)),
      services_(std::make_unique<Services>(Services{context, *fan_out_})) {
  const Dispatcher::Stages stages{.routes = *routes_,
                                  .access = {*authenticator_, context.node},
                                  .forwarder = {*authenticator_, context.nodes, context.forwarder},
                                  .peers = {context.node, context.monitor, context.audit}};
  dispatcher_ = std::make_unique<Dispatcher>(stages, *services_);
}

Api::~Api() = default;

Task<Response> Api::handle(Request request) { return dispatcher_->dispatch(std::move(request)); }

Task<Result<Principal>> Api::authenticate(std::string token) {
  const Request request{.method = "GET", .path = "", .query = "", .authorization = "Bearer " + token};
  co_return co_await authenticator_->authenticate(&request, Authenticator::InOutage::refuse);
}

Task<Result<std::string>> Api::log_in(std::string user, std::string password) {
  return authenticator_->logins().log_in(std::move(user), std::move(password));
}

Task<std::string> Api::answer_forwarded(std::string bytes) {
  Result<Request> request = unpack_request(bytes, *authenticator_);
  if (!request) co_return pack_response(error_response(request.error()));
  co_return pack_response(co_await handle(*std::move(request)));
}

void Api::set_admin_tokens(std::string own, std::string other) {
  authenticator_->set_admin_tokens(std::move(own), std::move(other));
}

std::span<const Route> Api::routes() const { return routes_->routes(); }

}  // namespace cairn::admin
