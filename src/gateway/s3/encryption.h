// The headers of server-side encryption: SSE-S3, SSE-KMS and SSE-C. object/encryption does the work.
#pragma once

#include <optional>
#include <string>

#include "gateway/s3/call.h"

namespace cairn::s3 {

// The 32 bytes of x-amz-server-side-encryption-customer-key, or of its twin for a copy's source. Errors:
// InvalidArgument.
S3Result<std::optional<std::string>> customer_key_of(const http::Headers& headers, bool of_source = false);
// Of a request that makes an object.
// aws:kms without an id means `usual_key`, or if that is empty the key named "default".
S3Result<object::EncryptionChoice> encryption_of(const http::Headers& headers, std::string_view usual_key);
// Of a GET or HEAD, which can bring a key and choose nothing.
S3Result<std::optional<std::string>> key_for_reading(const http::Headers& headers);
// Refuses a customer's key that has crossed a network without TLS.
S3Result<void> check_customer_key_transport(const Call& call);

// Errors: InvalidArgument, unless `key` is the customer's key of the object, or neither has one. `reader` may be null.
S3Result<void> unlock(const object::Encryption& encryption, const std::optional<std::string>& key,
                      object::Reader* reader);
void describe_encryption(Call& call, const object::Encryption& encryption);

// "NAME", or an ARN that ends with "key/NAME".
std::string key_name_of(std::string_view id);
// Errors: InvalidArgument, for an id that is too long.
S3Result<object::EncryptionChoice> named_key_of(std::string_view id);

}  // namespace cairn::s3
