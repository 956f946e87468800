// The XML bodies that S3 answers with. Plain values in, a document out; no input or output here.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/s3/error.h"
#include "object/object_store.h"

namespace cairn::s3 {

std::string render_error(const S3Error& error, std::string_view resource, std::string_view request_id,
                         std::string_view host_id);

// Of users, by name. A user who isn't in it is shown by that name.
using DisplayNames = std::map<std::string, std::string, std::less<>>;
class XmlWriter;
// <ID> and <DisplayName>, within <tag> unless that is empty.
void write_owner(XmlWriter& xml, std::string_view tag, std::string_view owner, const DisplayNames& names);
void write_checksum(XmlWriter& xml, const std::optional<object::Checksum>& checksum);

struct BucketsView {
  std::string owner{};
  DisplayNames names{};
  std::string prefix{};  // as asked
  std::vector<object::BucketInfo> buckets{};
  std::string next_token{};  // when there are more
  std::string region{};      // shown unless it is empty
};
std::string render_buckets(const BucketsView& view);
std::string render_location(std::string_view region);

struct ListView {
  int version = 2;  // 1: ListObjects, 2: ListObjectsV2
  std::string bucket;
  object::ListQuery query;
  bool url_encoding = false;  // encoding-type=url
  bool fetch_owner = true;    // V1 always does
  std::string owner;
  DisplayNames names{};
  std::string marker;              // V1: as asked
  std::string continuation_token;  // V2: as asked
  std::string start_after;         // V2: as asked
  std::string next_token;          // V2: when truncated
};
std::string render_list(const ListView& view, const object::ListResult& result);
// view.marker is the key-marker.
std::string render_versions(const ListView& view, const object::ListResult& result);

std::string render_initiate_upload(std::string_view bucket, std::string_view key, std::string_view upload_id);
std::string render_complete_upload(std::string_view location, std::string_view bucket, std::string_view key,
                                   std::string_view etag, const std::optional<object::Checksum>& checksum);
// `root`: "CopyObjectResult" or "CopyPartResult".
std::string render_copy(std::string_view root, std::string_view etag, int64_t modified_unix_ns,
                        const std::optional<object::Checksum>& checksum);

inline std::string_view storage_class_name(std::string_view stored) { return stored.empty() ? "STANDARD" : stored; }

struct PartsView {
  std::string bucket;
  std::string key;
  std::string upload_id;
  std::string owner;
  DisplayNames names{};
  uint32_t after = 0;
  uint64_t max_parts = 1000;
  bool url_encoding = false;
  std::string checksum_algorithm;
  std::string checksum_type;
  std::string storage_class{};
};
std::string render_parts(const PartsView& view, const object::ObjectStore::PartList& parts);

struct UploadsView {
  std::string bucket;
  std::string owner;
  DisplayNames names{};
  object::ObjectStore::UploadQuery query;
  bool url_encoding = false;
};
std::string render_uploads(const UploadsView& view, const object::ObjectStore::UploadList& uploads);

struct DeleteOutcome {
  std::string key;
  std::optional<S3Error> error;
  std::string version_id{};                   // as asked
  std::optional<object::VersionId> marker{};  // that was made or removed
};
std::string render_delete(const std::vector<DeleteOutcome>& outcomes, bool quiet);

// What each of these documents begins with.
inline constexpr std::string_view kXmlDeclaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

}  // namespace cairn::s3
