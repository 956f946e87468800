#include "gateway/s3/operation.h"

#include <algorithm>

#include "gateway/s3/auth/assume_role.h"
#include "gateway/s3/bucket_operations.h"
#include "gateway/s3/cors.h"
#include "gateway/s3/delete_operations.h"
#include "gateway/s3/get_operations.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/multipart_operations.h"
#include "gateway/s3/post_operations.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/query_headers.h"
#include "gateway/s3/subresources.h"

namespace cairn::s3 {
namespace {

constexpr Operation kOperations[] = {
    {"ListBuckets", &list_buckets, "GET", Level::service},
    {"CreateBucket", &create_bucket, "PUT", Level::bucket},
    {"HeadBucket", &head_bucket, "HEAD", Level::bucket, "", access::Action::list_bucket},
    {"DeleteBucket", &delete_bucket, "DELETE", Level::bucket, "", access::Action::delete_bucket},
    {"ListObjects", &list_objects, "GET", Level::bucket, "", access::Action::list_bucket},
    {"ListObjectVersions", &list_versions, "GET", Level::bucket, "versions", access::Action::list_bucket_versions},
    {"ListMultipartUploads", &list_uploads, "GET", Level::bucket, "uploads",
     access::Action::list_bucket_multipart_uploads},
    {"DeleteObjects", &delete_objects, "POST", Level::bucket, "delete"},
    {"BucketSubresource", &bucket_subresource},
    {"PutObject", &put_object, "PUT", Level::object, "", access::Action::put_object},
    {"CopyObject", &copy_object, "", Level::object, "", access::Action::put_object},
    {"GetObject", &get_object, "GET", Level::object},
    {"HeadObject", &head_object, "HEAD", Level::object},
    {"GetObjectAttributes", &get_attributes, "GET", Level::object, "attributes"},
    {"DeleteObject", &delete_object, "DELETE", Level::object},
    {"CreateMultipartUpload", &create_upload, "POST", Level::object, "uploads", access::Action::put_object},
    {"UploadPart", &upload_part, "PUT", Level::object, "uploadId"},
    {"UploadPartCopy", &upload_part_copy},
    {"CompleteMultipartUpload", &complete_upload, "POST", Level::object, "uploadId"},
    {"AbortMultipartUpload", &abort_upload, "DELETE", Level::object, "uploadId",
     access::Action::abort_multipart_upload},
    {"ListParts", &list_parts, "GET", Level::object, "uploadId", access::Action::list_multipart_upload_parts},
    {"PostObject", &post_object, "POST", Level::bucket},
    {"Preflight", &preflight},
    {"AssumeRole", &assume_role},
    {"ObjectSubresource", &object_subresource},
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

// Parameters that make a write mean something else than it would without them: a part whose upload got lost must not
// become the object, nor a version the current one.
S3Result<void> check_parameters(const Operation& operation, const QueryParameters& query) {
  const bool whole = operation.serve == &put_object;
  const bool writes = whole || operation.serve == &create_upload || operation.serve == &complete_upload ||
                      operation.serve == &upload_part;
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
S3Result<void> check_all_known(const Operation& operation, std::string_view method, const QueryParameters& query) {
  if (method == "GET" || method == "HEAD") return {};
  for (const auto& [name, value] : query) {
    if (name.starts_with("x-") || name.starts_with("X-") || is_standard_query_header(name)) continue;
    // Presigners add these to uploads too. They describe an object in the response, and there is none.
    if (name.starts_with("response-")) continue;
    // route() has refused a second sub-resource.
    const bool known =
        is_subresource(name) || (name == "partNumber" && operation.serve == &upload_part) ||
        (name == "versionId" && (operation.serve == &delete_object || operation.serve == &object_subresource)) ||
        name == "AWSAccessKeyId" || name == "Signature" || name == "Expires";
    if (!known) {
      return S3Error(Code::NotImplemented, std::string(method) + " with the query parameter '" +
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

const Operation* find_operation(const Target& target, std::string_view subresource) {
  const Level level = level_of(target);
  for (const Operation& row : kOperations) {
    if (row.method.empty()) continue;
    if (row.level == level && row.subresource == subresource && row.method == target.method) return &row;
  }
  if (level == Level::bucket && has_bucket_subresource(target.method, subresource))
    return operation_of(&bucket_subresource);
  if (level == Level::object && has_object_subresource(target.method, subresource))
    return operation_of(&object_subresource);
  return nullptr;
}

}  // namespace

std::span<const Operation> all_operations() { return kOperations; }

const Operation* operation_of(Answer (*serve)(Call& call)) {
  return std::ranges::find(kOperations, serve, &Operation::serve);
}

bool is_subresource(std::string_view name) {
  static_assert(std::ranges::is_sorted(kSubresources));
  return std::ranges::binary_search(kSubresources, name);
}

S3Result<const Operation*> route(const Target& target, const QueryParameters& query) {
  std::string_view subresource;
  for (const auto& [name, value] : query) {
    if (name == subresource || !is_subresource(name)) continue;
    if (!subresource.empty()) {
      return S3Error(Code::InvalidArgument,
                     "Conflicting query parameters: " + std::string(subresource) + ", " + std::string(name));
    }
    subresource = name;
  }
  if (const Operation* const operation = find_operation(target, subresource)) {
    TRY(check_parameters(*operation, query));
    TRY(check_all_known(*operation, target.method, query));
    if (target.has_copy_source && operation->serve == &put_object) return operation_of(&copy_object);
    return target.has_copy_source && operation->serve == &upload_part ? operation_of(&upload_part_copy) : operation;
  }
  if (!subresource.empty()) {
    return S3Error(Code::NotImplemented, std::string(target.method) + " ?" + std::string(subresource) +
                                             " is not implemented by this server.");
  }
  return Code::MethodNotAllowed;
}

std::string allowed_methods(const Target& target) {
  std::string methods;
  for (const Operation& row : kOperations) {
    if (row.method.empty() || row.level != level_of(target) || !row.subresource.empty()) continue;
    if (!methods.empty()) methods += ", ";
    methods += row.method;
  }
  return methods;
}

}  // namespace cairn::s3
