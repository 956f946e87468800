// Cross-origin requests of browsers, by the bucket's CORS rules.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

Answer preflight(Call& call);
// To the response of any other request that has an Origin.
void add_cors_headers(Call& call);

}  // namespace cairn::s3
