#include "admin/serving/idempotent_requests.h"

#include <utility>

#include "admin/requests/keyed_request.h"
#include "base/assert.h"

namespace cairn::admin {

Task<Response> serve_idempotently(Services& api, const Route* route, const Request* request) {
  ASSERT(route->recall.has_value());
  ASSERT(!request->idempotency_key.empty());
  KeyedRequest keyed(*request, api.client, api.clock.now() + Call::kTimeout);
  if (const auto begun = co_await keyed.begin(api.wall_clock.unix_ns(), Id128::random(api.rng)); !begun)
    co_return error_response(begun.error());

  Response response = error_response(Error(
      Errc::condition_failed, "what the request with this Idempotency-Key created has been removed; use a new key"));
  if (!keyed.is_complete()) {
    DerivedSecrets secrets = keyed.secrets();
    const Call call{api, *request, "", secrets};
    response = co_await route->handler(call);
  }
  if (response.status == 409) {
    DerivedSecrets secrets = keyed.secrets();
    const Call call{api, *request, "", secrets};
    Response recalled = co_await (*route->recall)(call);
    if (recalled.status != 404) response = std::move(recalled);
  }
  if (response.status >= 300) co_return response;
  // The secret is not revealed until no repetition can bring it back after a revocation.
  const Result<void> completed = co_await keyed.complete();
  co_return completed ? response : error_response(completed.error());
}

}  // namespace cairn::admin
