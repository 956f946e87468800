// AWS Signature Version 4. The S3 gateway verifies requests with the same steps that the client signs them with.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/sha256.h"

namespace cairn::remote {

inline constexpr std::string_view kSignatureAlgorithm = "AWS4-HMAC-SHA256";

using Query = std::vector<std::pair<std::string, std::string>>;  // not encoded

// "20130524T000000Z"
std::string format_amz_timestamp(int64_t unix_s);
// Encoded and sorted. The signature of a presigned URL is left out.
void append_canonical_query(std::string& out, const Query& query, bool presigned);
// A header's value without surrounding blanks, and with one space for each inner run of them.
void append_canonical_value(std::string& out, std::string_view value);

// `date`: YYYYMMDD.
Sha256 derive_signing_key(std::string_view secret_key, std::string_view date, std::string_view region,
                          std::string_view service);
// 64 hexadecimal digits.
std::string sign_canonical_request(const Sha256& key, std::string_view timestamp, std::string_view scope,
                                   std::string_view canonical_request);

}  // namespace cairn::remote
