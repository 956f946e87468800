// The configurations of buckets (subresources.cc) and of objects (object_subresources.cc): GET, PUT and DELETE with a
// query such as ?policy. Each is a table of actions and functions.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

bool has_bucket_subresource(std::string_view method, std::string_view name);
bool has_object_subresource(std::string_view method, std::string_view name);

Answer bucket_subresource(Call& call);
Answer object_subresource(Call& call);

}  // namespace cairn::s3
