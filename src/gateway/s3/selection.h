// Selection: what of an object a GET or HEAD asks for, by conditions, ranges and part numbers, and how that is said in
// the answer. Decides when the object is opened, so that the bytes match the metadata that was judged.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "gateway/http/headers.h"
#include "gateway/http/response.h"
#include "gateway/objects/entity.h"
#include "gateway/s3/error.h"
#include "gateway/s3/uri.h"
#include "object/object_store.h"

namespace cairn::s3 {

inline constexpr objects::Follow kFollowAsS3{.readers_see_absence = false, .into_other_accounts = false};

// That of a Swift large object gets a suffix, like that of a multipart object: clients take any other for the MD5.
std::string etag_of(const object::ObjectInfo& info);
// That of a static large object is that of its segments.
uint64_t listed_size(const object::ObjectInfo& info);

class Selection final : public object::RangeChooser {
 public:
  // `part`: partNumber of the query.
  Selection(const http::Headers& headers, std::optional<uint32_t> part) : headers_(headers), part_(part) {}

  // Refuses (304, 412, 416) with condition_failed; refused() tells that it was that.
  Result<object::ByteRange> choose(const object::ObjectInfo& info) override;
  // The same without an opened object.
  bool judge(const object::ObjectInfo& info) { return choose(info).has_value(); }

  bool refused() const { return not_modified_ || refusal_.has_value(); }
  bool not_modified() const { return not_modified_; }
  const std::optional<S3Error>& refusal() const { return refusal_; }

  // After choose(): of the object that was judged.
  uint64_t length() const { return range_.length; }
  // Status and the headers that describe the selection: Content-Range, ETag, ...
  void describe(http::ResponseWriter& response, const object::ObjectInfo& info, const QueryParameters& query) const;
  // Status and headers of a 304.
  void describe_not_modified(http::ResponseWriter& response, const QueryParameters& query) const;
  // "bytes */10", of 416.
  uint64_t object_size() const { return object_size_; }
  object::VersionId version() const { return version_; }

 private:
  S3Result<void> select(const object::ObjectInfo& info);
  S3Result<void> select_part(const object::ObjectInfo& info);
  void identify(http::ResponseWriter& response) const;
  void describe_checksum(http::ResponseWriter& response, const object::ObjectInfo& info) const;

  const http::Headers& headers_;
  std::optional<uint32_t> part_;
  object::ByteRange range_;
  bool partial_ = false;
  bool not_modified_ = false;
  std::optional<S3Error> refusal_;
  uint64_t object_size_ = 0;
  std::string etag_;
  int64_t modified_unix_ns_ = 0;
  object::VersionId version_ = object::kNullVersion;
  std::map<std::string, std::string> stored_headers_;  // only of an object that is not modified
};

}  // namespace cairn::s3
