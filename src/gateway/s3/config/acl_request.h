// ACLs as requests give them: a canned one, x-amz-grant-* headers, or a document.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/s3/call.h"

namespace cairn::s3 {

struct RequestedGrant {
  access::Grant grant{};
  bool by_email = false;  // grant.user is an email address
};
// `owner`: whom the document must name, if it names one. Errors: MalformedACLError, InvalidArgument, AccessDenied.
S3Result<std::vector<RequestedGrant>> parse_acl(std::string_view body, std::string_view owner);

// None: the call asks for no more than the owner's full control. Errors: InvalidArgument, InvalidRequest,
// UnresolvableGrantByEmailAddress.
Task<S3Result<std::optional<access::Acl>>> acl_of_headers(Call& call, std::string owner, std::string bucket_owner);
// Of PutBucketAcl and PutObjectAcl: from the headers or from the body.
Task<S3Result<std::optional<access::Acl>>> acl_of_request(Call& call, std::string body, std::string owner);

// Against the bucket's ownership and public access block. Errors: AccessControlListNotSupported, AccessDenied.
S3Result<void> check_new_acl(const object::BucketConfig& config, const access::Acl& acl, std::string_view bucket_owner);

Answer send_acl(Call& call, std::string owner, std::optional<access::Acl> acl);

}  // namespace cairn::s3
