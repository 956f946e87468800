// Serving a request that has an Idempotency-Key.
#include "admin/api_routes.h"
#include "admin/requests/keyed_request.h"

namespace cairn::admin {

Task<Response> Api::serve_keyed(const Route* route, const Request* request) {
  KeyedRequest keyed(*request, context_.client, call_context().deadline);
  if (const auto begun = co_await keyed.begin(context_.wall_clock.unix_ns(), Id128::random(context_.rng)); !begun)
    co_return error_response(begun.error());

  Response response = error_response(Error(
      Errc::condition_failed, "what the request with this Idempotency-Key created has been removed; use a new key"));
  if (!keyed.is_complete()) {
    DerivedSecrets secrets = keyed.secrets();
    const Call call{*request, "", secrets};
    response = co_await (this->*route->handler)(call);
  }
  if (response.status == 409) {
    DerivedSecrets secrets = keyed.secrets();
    const Call call{*request, "", secrets};
    Response recalled = co_await (this->*route->recall)(call);
    if (recalled.status != 404) response = std::move(recalled);
  }
  if (response.status >= 300) co_return response;
  // The secret is not revealed until no repetition can bring it back after a revocation.
  const Result<void> completed = co_await keyed.complete();
  co_return completed ? response : error_response(completed.error());
}

}  // namespace cairn::admin
