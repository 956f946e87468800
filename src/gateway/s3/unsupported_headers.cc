#include <algorithm>
#include <string>

#include "gateway/s3/put_operations.h"

namespace cairn::s3 {
namespace {

struct Unsupported {
  std::string_view name;  // one that ends with "-" stands for all that begin with it
  // Values that ask for nothing beyond what there is, besides the empty one.
  std::string_view harmless[3];
  std::string_view what;
  Code code = Code::NotImplemented;
  bool Takes::* unless = nullptr;
};
constexpr Unsupported kUnsupported[] = {
    {"x-amz-acl",
     {"private", "bucket-owner-full-control", "bucket-owner-read"},
     "An ACL on this operation",
     Code::NotImplemented,
     &Takes::acl},
    {"x-amz-grant-", {}, "An ACL on this operation", Code::NotImplemented, &Takes::acl},
    {"x-amz-server-side-encryption-context", {"e30="}, "An encryption context"},
    {"x-amz-server-side-encryption", {}, "Encryption on this operation", Code::NotImplemented, &Takes::encryption},
    {"x-amz-server-side-encryption-", {}, "Encryption on this operation", Code::NotImplemented, &Takes::encryption},
    {"x-amz-copy-source-server-side-encryption-",
     {},
     "A source's key on this operation",
     Code::NotImplemented,
     &Takes::source_key},
    {"x-amz-tagging", {}, "Tagging on this operation", Code::NotImplemented, &Takes::tags_and_lock},
    {"x-amz-object-lock-", {}, "Object lock on this operation", Code::NotImplemented, &Takes::tags_and_lock},
    {"x-amz-bucket-namespace", {"global"}, "A bucket namespace"},
    {"x-amz-mfa", {}, "MFA delete"},
    {"x-amz-storage-class",
     {"STANDARD", "REDUCED_REDUNDANCY"},
     "A storage class on this operation",
     Code::InvalidStorageClass,
     &Takes::storage_class},
    {"x-amz-write-offset-bytes", {}, "Appending to objects"},
    {"x-amz-if-match-size", {}, "A condition on size on this operation", Code::NotImplemented, &Takes::size_and_time},
    {"x-amz-if-match-last-modified-time",
     {},
     "A condition on time on this operation",
     Code::NotImplemented,
     &Takes::size_and_time},
    {"x-amz-if-match-", {}, "This condition"},
    {"if-unmodified-since", {}, "Writing or deleting under a condition on time"},
    {"x-amz-rename-source", {}, "Renaming objects"},
    // The part would become the whole object (RFC 9110 section 14.5).
    {"content-range", {}, "Writing a part of an object", Code::InvalidRequest},
};

bool names(const Unsupported& entry, std::string_view header) {
  return entry.name.ends_with('-') ? header.starts_with(entry.name) : header == entry.name;
}

}  // namespace

S3Result<void> check_unsupported_headers(const http::Headers& headers, Takes takes) {
  for (const auto& field : headers) {
    // If-Match overrides it (RFC 9110 section 13.1.4).
    if (field.name == "if-unmodified-since" && headers.has("if-match")) continue;
    for (const Unsupported& entry : kUnsupported) {
      if (!names(entry, field.name) || field.value.empty()) continue;
      if (entry.unless != nullptr && takes.*entry.unless) break;
      if (std::ranges::find(entry.harmless, field.value) != std::end(entry.harmless)) continue;
      return S3Error(entry.code, std::string(entry.what) + " is not implemented by this server (header " +
                                     std::string(field.name) + ").");
    }
  }
  return {};
}

}  // namespace cairn::s3
