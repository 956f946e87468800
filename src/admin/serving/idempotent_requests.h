// Serves a request that has an Idempotency-Key, so that a repetition gets the same secret.
// requests/keyed_request.h describes what is stored.
#pragma once

#include "admin/message.h"
#include "admin/routing/route.h"
#include "reactor/task.h"

namespace cairn::admin {

// The route must have a `recall` handler, and the request a key.
Task<Response> serve_idempotently(Services& api, const Route* route, const Request* request);

}  // namespace cairn::admin
