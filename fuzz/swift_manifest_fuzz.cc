// The manifests of static large objects, as clients send them and as they are stored. What is accepted must survive
// being written and read again, as it is for a copy.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/assert.h"
#include "gateway/objects/manifest.h"
#include "gateway/swift/objects/manifests.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto stored = objects::decode_manifest(text)) {
    for (const objects::Segment& segment : *stored)
      ASSERT(segment.bytes().offset + segment.bytes().length <= segment.size);
  }
  const auto asked = swift::parse_manifest(text);
  if (!asked) {
    ASSERT(asked.error().status == 400 || asked.error().status == 413);
    return 0;
  }
  std::vector<objects::Segment> segments;
  segments.reserve(asked->size());
  for (const swift::AskedSegment& each : *asked) segments.push_back(each.segment);
  const auto decoded = objects::decode_manifest(objects::encode_manifest(segments));
  ASSERT(decoded.has_value());
  ASSERT(objects::etag_of_segments(*decoded) == objects::etag_of_segments(segments));
  const auto again = swift::parse_manifest(swift::render_raw_manifest(*decoded));
  ASSERT(again.has_value() && again->size() == segments.size());
  for (size_t i = 0; i < segments.size(); ++i) {
    ASSERT((*again)[i].segment.path() == segments[i].path());
    ASSERT((*again)[i].segment.data == segments[i].data);
  }
  return 0;
}
