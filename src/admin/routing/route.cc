#include "admin/routing/route.h"

#include <nlohmann/json.hpp>

#include "base/assert.h"

namespace cairn::admin {

Task<Response> Handler::operator()(const Call& call) const {
  ASSERT((response_function_ == nullptr) != (json_function_ == nullptr));
  if (response_function_ != nullptr) co_return co_await response_function_(call);
  const Result<nlohmann::json> body = co_await json_function_(call);
  co_return json_or_error(body, call.found_existing ? 200 : success_status_);
}

}  // namespace cairn::admin
