#include "gateway/s3/operation.h"

#include <algorithm>
#include <array>

#include "gateway/s3/list_parameters.h"
#include "gateway/s3/query_headers.h"

namespace cairn::s3 {
namespace {

enum class Level : uint8_t { service, bucket, object };

struct Row {
  std::string_view method;
  Level level;
  std::string_view subresource;  // "" for none
  Operation operation;
};

constexpr Row kRows[] = {
    {"GET", Level::service, "", Operation::list_buckets},
    {"PUT", Level::bucket, "", Operation::create_bucket},
    {"HEAD", Level::bucket, "", Operation::head_bucket},
    {"DELETE", Level::bucket, "", Operation::delete_bucket},
    {"GET", Level::bucket, "", Operation::list_objects},
    {"GET", Level::bucket, "versions", Operation::list_versions},
    {"GET", Level::bucket, "uploads", Operation::list_uploads},
    {"POST", Level::bucket, "delete", Operation::delete_objects},
    {"GET", Level::bucket, "accelerate", Operation::bucket_subresource},
    {"GET", Level::bucket, "acl", Operation::bucket_subresource},
    {"GET", Level::bucket, "cors", Operation::bucket_subresource},
    {"GET", Level::bucket, "encryption", Operation::bucket_subresource},
    {"GET", Level::bucket, "lifecycle", Operation::bucket_subresource},
    {"GET", Level::bucket, "location", Operation::bucket_subresource},
    {"GET", Level::bucket, "logging", Operation::bucket_subresource},
    {"GET", Level::bucket, "notification", Operation::bucket_subresource},
    {"GET", Level::bucket, "object-lock", Operation::bucket_subresource},
    {"GET", Level::bucket, "ownershipControls", Operation::bucket_subresource},
    {"GET", Level::bucket, "policy", Operation::bucket_subresource},
    {"GET", Level::bucket, "policyStatus", Operation::bucket_subresource},
    {"GET", Level::bucket, "publicAccessBlock", Operation::bucket_subresource},
    {"GET", Level::bucket, "replication", Operation::bucket_subresource},
    {"GET", Level::bucket, "requestPayment", Operation::bucket_subresource},
    {"GET", Level::bucket, "tagging", Operation::bucket_subresource},
    {"GET", Level::bucket, "versioning", Operation::bucket_subresource},
    {"GET", Level::bucket, "website", Operation::bucket_subresource},
    {"PUT", Level::bucket, "acl", Operation::bucket_subresource},
    {"PUT", Level::bucket, "cors", Operation::bucket_subresource},
    {"PUT", Level::bucket, "encryption", Operation::bucket_subresource},
    {"PUT", Level::bucket, "lifecycle", Operation::bucket_subresource},
    {"PUT", Level::bucket, "notification", Operation::bucket_subresource},
    {"PUT", Level::bucket, "object-lock", Operation::bucket_subresource},
    {"PUT", Level::bucket, "ownershipControls", Operation::bucket_subresource},
    {"PUT", Level::bucket, "policy", Operation::bucket_subresource},
    {"PUT", Level::bucket, "publicAccessBlock", Operation::bucket_subresource},
    {"PUT", Level::bucket, "replication", Operation::bucket_subresource},
    {"PUT", Level::bucket, "tagging", Operation::bucket_subresource},
    {"PUT", Level::bucket, "versioning", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "cors", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "encryption", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "lifecycle", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "ownershipControls", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "policy", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "publicAccessBlock", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "replication", Operation::bucket_subresource},
    {"DELETE", Level::bucket, "tagging", Operation::bucket_subresource},
    {"POST", Level::bucket, "", Operation::post_object},
    {"PUT", Level::object, "", Operation::put_object},
    {"GET", Level::object, "", Operation::get_object},
    {"HEAD", Level::object, "", Operation::head_object},
    {"DELETE", Level::object, "", Operation::delete_object},
    {"GET", Level::object, "attributes", Operation::get_attributes},
    {"POST", Level::object, "uploads", Operation::create_upload},
    {"PUT", Level::object, "uploadId", Operation::upload_part},
    {"POST", Level::object, "uploadId", Operation::complete_upload},
    {"DELETE", Level::object, "uploadId", Operation::abort_upload},
    {"GET", Level::object, "uploadId", Operation::list_parts},
    {"GET", Level::object, "acl", Operation::object_subresource},
    {"GET", Level::object, "tagging", Operation::object_subresource},
    {"GET", Level::object, "legal-hold", Operation::object_subresource},
    {"GET", Level::object, "retention", Operation::object_subresource},
    {"PUT", Level::object, "acl", Operation::object_subresource},
    {"PUT", Level::object, "legal-hold", Operation::object_subresource},
    {"PUT", Level::object, "retention", Operation::object_subresource},
    {"PUT", Level::object, "tagging", Operation::object_subresource},
    {"DELETE", Level::object, "tagging", Operation::object_subresource},
};

// Every query parameter that names a sub-resource, ours or not; `append` is Ceph's. All others only refine an
// operation.
constexpr std::string_view kSubresources[] = {"abac",
                                              "accelerate",
                                              "acl",
                                              "analytics",
                                              "annotation",
                                              "append",
                                              "attributes",
                                              "cors",
                                              "delete",
                                              "encryption",
                                              "intelligent-tiering",
                                              "inventory",
                                              "legal-hold",
                                              "lifecycle",
                                              "location",
                                              "logging",
                                              "metadataConfiguration",
                                              "metadataInventoryTable",
                                              "metadataJournalTable",
                                              "metadataTable",
                                              "metrics",
                                              "notification",
                                              "object-lock",
                                              "ownershipControls",
                                              "policy",
                                              "policyStatus",
                                              "publicAccessBlock",
                                              "renameObject",
                                              "replication",
                                              "requestPayment",
                                              "restore",
                                              "retention",
                                              "select",
                                              "session",
                                              "tagging",
                                              "torrent",
                                              "uploadId",
                                              "uploads",
                                              "versioning",
                                              "versions",
                                              "website"};

constexpr std::array<std::string_view, 25> kNames = {"ListBuckets",
                                                     "CreateBucket",
                                                     "HeadBucket",
                                                     "DeleteBucket",
                                                     "ListObjects",
                                                     "ListObjectVersions",
                                                     "ListMultipartUploads",
                                                     "DeleteObjects",
                                                     "BucketSubresource",
                                                     "PutObject",
                                                     "CopyObject",
                                                     "GetObject",
                                                     "HeadObject",
                                                     "GetObjectAttributes",
                                                     "DeleteObject",
                                                     "CreateMultipartUpload",
                                                     "UploadPart",
                                                     "UploadPartCopy",
                                                     "CompleteMultipartUpload",
                                                     "AbortMultipartUpload",
                                                     "ListParts",
                                                     "PostObject",
                                                     "Preflight",
                                                     "AssumeRole",
                                                     "ObjectSubresource"};
static_assert(kNames.size() == static_cast<size_t>(Operation::object_subresource) + 1);

// Parameters that make a write mean something else than it would without them: a part whose upload got lost must not
// become the object, nor a version the current one.
S3Result<void> check_parameters(Operation operation, const QueryParameters& query) {
  const bool whole = operation == Operation::put_object || operation == Operation::copy_object;
  const bool writes = whole || operation == Operation::create_upload || operation == Operation::complete_upload ||
                      operation == Operation::upload_part || operation == Operation::upload_part_copy;
  if (whole && has_parameter(query, "partNumber")) {
    return S3Error(Code::InvalidArgument, "This operation does not accept a part number without an upload id.");
  }
  if (writes && has_parameter(query, "versionId")) {
    return S3Error(Code::InvalidArgument, "This operation does not accept a version-id.");
  }
  return {};
}

// S3 gains sub-resources over time. One that we don't know must not turn a request about it into one that replaces or
// deletes the object, so requests that change something accept only what is known. Names that begin with "x-" are
// headers (query_headers.h) or the client's own.
S3Result<void> check_all_known(const Row& row, const QueryParameters& query) {
  if (row.method == "GET" || row.method == "HEAD") return {};
  for (const auto& [name, value] : query) {
    if (name.starts_with("x-") || name.starts_with("X-") || is_standard_query_header(name)) continue;
    // Presigners add these to uploads too. They describe an object in the response, and there is none.
    if (name.starts_with("response-")) continue;
    const bool known = (name == row.subresource && !name.empty()) ||
                       (name == "partNumber" && row.operation == Operation::upload_part) ||
                       (name == "versionId" && (row.operation == Operation::delete_object ||
                                                row.operation == Operation::object_subresource)) ||
                       name == "AWSAccessKeyId" || name == "Signature" || name == "Expires";
    if (!known) {
      return S3Error(Code::NotImplemented, std::string(row.method) + " with the query parameter '" +
                                               uri_encode(name, false) + "' is not implemented by this server.");
    }
    if (parameter(query, name) != value) {
      return S3Error(Code::InvalidArgument, "The query parameter " + name + " is given twice.");
    }
  }
  return {};
}

Level level_of(const Target& target) {
  if (!target.has_bucket) return Level::service;
  return target.has_key ? Level::object : Level::bucket;
}

Operation turned_into_copy(Operation operation) {
  if (operation == Operation::put_object) return Operation::copy_object;
  return operation == Operation::upload_part ? Operation::upload_part_copy : operation;
}

}  // namespace

std::string_view operation_name(Operation operation) { return kNames[static_cast<size_t>(operation)]; }

bool is_subresource(std::string_view name) {
  static_assert(std::ranges::is_sorted(kSubresources));
  return std::ranges::binary_search(kSubresources, name);
}

S3Result<Operation> route(const Target& target, const QueryParameters& query) {
  const Level level = level_of(target);
  std::string_view subresource;
  for (const auto& [name, value] : query) {
    if (name == subresource || !is_subresource(name)) continue;
    if (!subresource.empty()) {
      return S3Error(Code::InvalidArgument,
                     "Conflicting query parameters: " + std::string(subresource) + ", " + std::string(name));
    }
    subresource = name;
  }
  bool method_known = false;
  for (const Row& row : kRows) {
    if (row.level != level || row.subresource != subresource) continue;
    if (row.method != target.method) {
      method_known = true;
      continue;
    }
    const Operation operation = target.has_copy_source ? turned_into_copy(row.operation) : row.operation;
    TRY(check_parameters(operation, query));
    TRY(check_all_known(row, query));
    return operation;
  }
  if (!subresource.empty()) {
    return S3Error(Code::NotImplemented, std::string(target.method) + " ?" + std::string(subresource) +
                                             " is not implemented by this server.");
  }
  if (method_known || level == Level::service) return Code::MethodNotAllowed;
  return Code::NotImplemented;
}

std::string allowed_methods(const Target& target) {
  std::string methods;
  for (const Row& row : kRows) {
    if (row.level != level_of(target) || !row.subresource.empty()) continue;
    if (!methods.empty()) methods += ", ";
    methods += row.method;
  }
  return methods;
}

}  // namespace cairn::s3
