// The S3Client that speaks S3's REST protocol, with path-style URLs.
#pragma once

#include <memory>

#include "remote/http/requester.h"
#include "remote/s3_client.h"

namespace cairn::remote {

std::unique_ptr<S3Client> make_http_client(Requester requester);

}  // namespace cairn::remote
