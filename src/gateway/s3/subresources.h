// The configurations of buckets (subresources.cc) and of objects (object_subresources.cc): GET, PUT and DELETE with a
// query such as ?policy. Each is a table of actions and functions.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

Answer bucket_subresource(Call& call);
Answer object_subresource(Call& call);

}  // namespace cairn::s3
