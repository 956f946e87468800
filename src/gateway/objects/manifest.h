// The manifest of a static large object, as it is stored and as Swift's ?multipart-manifest=get returns it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "object/object_store.h"

namespace cairn::objects {

inline constexpr size_t kMaxManifestSegments = 1000;
inline constexpr size_t kMaxManifestBytes = size_t{2} << 20;

struct Segment {
  std::string container{};  // empty: `data` is the segment
  std::string key{};
  std::string etag{};
  uint64_t size = 0;  // of the whole object
  std::optional<object::ByteRange> range{};
  std::string data{};
  bool is_manifest = false;
  std::string content_type{};
  std::string last_modified{};

  object::ByteRange bytes() const { return range.value_or(object::ByteRange{0, size}); }
  std::string path() const { return "/" + container + "/" + key; }
  std::string range_text() const;  // "0-9"
};

// "container/name", with or without a slash before it. None: one of the two is empty.
std::optional<std::pair<std::string, std::string>> split_object_path(std::string_view path);

std::string encode_manifest(const std::vector<Segment>& segments);
// Errors: corrupt.
Result<std::vector<Segment>> decode_manifest(std::string_view text);

// The MD5 of the segments' ETags and ranges, in hexadecimal.
std::string etag_of_segments(const std::vector<Segment>& segments);
std::string md5_hex(std::string_view bytes);

}  // namespace cairn::objects
