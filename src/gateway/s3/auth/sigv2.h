// AWS Signature Version 2, in the Authorization header and in links. Old clients use it, and boto3 for links by
// default. Reference: "Signing and authenticating REST requests" of the Amazon S3 API.
#pragma once

#include <string>
#include <string_view>

#include "gateway/s3/sigv4.h"
#include "gateway/s3/uri.h"

namespace cairn::s3 {

S3Result<Authorization> parse_version_2(const AuthRequest& request, const QueryParameters& query);

// `host_bucket`: the bucket, if the host names it. Errors: SignatureDoesNotMatch.
S3Result<void> verify_version_2(std::string_view secret, const Authorization& authorization, const AuthRequest& request,
                                std::string_view host_bucket);

// HMAC-SHA1 in base64.
std::string sign_version_2(std::string_view secret, std::string_view text);

}  // namespace cairn::s3
