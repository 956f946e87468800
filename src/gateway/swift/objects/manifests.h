// Static large objects: the manifests that clients send, and deleting one with its segments.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/objects/manifest.h"
#include "gateway/swift/objects/new_object.h"

namespace cairn::swift {

// What a client says about a segment. Only `data`, or the container and the key, must be there.
struct AskedSegment {
  objects::Segment segment{};  // its size is that of `data`
  std::optional<uint64_t> size{};
  std::string range{};
};
// Errors: 400, 413.
Outcome<std::vector<AskedSegment>> parse_manifest(std::string_view text);
// In the form that parse_manifest() reads.
std::string render_raw_manifest(const std::vector<objects::Segment>& segments);

// Holds each segment against the object that it names. An ETag in `object` is that of the segments.
Task<Outcome<object::ObjectInfo>> write_manifest(Call& call, NewObject object, std::string text);
// DELETE ?multipart-manifest=delete
Answer delete_with_segments(Call& call);

}  // namespace cairn::swift
