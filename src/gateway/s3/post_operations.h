// POST to a bucket: an upload from a browser's form, whose fields carry the signature and what a PUT has in headers.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

inline constexpr size_t kMaxFormFieldBytes = 64 * 1024;  // all before the file together

Answer post_object(Call& call);

}  // namespace cairn::s3
