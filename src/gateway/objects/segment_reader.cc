#include "gateway/objects/segment_reader.h"

#include <fmt/format.h>

#include <algorithm>

#include "object/small_data.h"

namespace cairn::objects {
namespace {

Error changed_segment(const Segment& segment) {
  return {Errc::condition_failed,
          fmt::format("The segment {} is missing, or is not what the manifest says.", segment.path())};
}

class SegmentRange final : public object::RangeChooser {
 public:
  SegmentRange(const Segment& segment, object::ByteRange range, const Entity& found)
      : segment_(segment), range_(range), found_(found) {}
  Result<object::ByteRange> choose(const object::ObjectInfo& info) override {
    if (info.size != segment_.size || (info.etag != segment_.etag && found_.manifest_etag != segment_.etag))
      return changed_segment(segment_);
    return range_;
  }

 private:
  const Segment& segment_;
  object::ByteRange range_;
  const Entity& found_;
};

}  // namespace

Task<Result<std::unique_ptr<object::Reader>>> SegmentReader::open(const Segment& segment, object::ByteRange range) {
  if (segment.container.empty()) {
    co_return std::make_unique<object::SmallReader>(requester_.pool(), object::ObjectInfo(), segment.data, range,
                                                    requester_.context().cancel);
  }
  Result<object::BucketPtr> bucket = co_await requester_.find_container(account_, segment.container);
  if (!bucket) co_return bucket.code() == Errc::not_found ? changed_segment(segment) : bucket.error();
  Entity found;
  SegmentRange chooser(segment, range, found);
  auto reader = co_await open_entity(requester_, *std::move(bucket), segment.key, follow_, &chooser, found);
  if (reader.code() == Errc::not_found) co_return changed_segment(segment);
  if (reader.code() == Errc::permission_denied && info_.attributes.link.kind == object::Link::Kind::static_segments) {
    co_return Error(Errc::condition_failed, fmt::format("The segment {} may not be read.", segment.path()));
  }
  co_return reader;
}

Task<Result<mem::BufChain>> SegmentReader::next() {
  for (;;) {
    if (current_) {
      CO_TRY(mem::BufChain piece, co_await current_->next());
      if (!piece.empty()) co_return piece;
      current_.reset();
    }
    if (left_ == 0) co_return mem::BufChain();
    if (next_segment_ == segments_.size()) co_return Error(Errc::corrupt, "a manifest is shorter than its record says");
    const Segment& segment = segments_[next_segment_++];
    const object::ByteRange all = segment.bytes();
    const uint64_t skipped = std::min(skip_, all.length);
    skip_ -= skipped;
    const uint64_t length = std::min(all.length - skipped, left_);
    left_ -= length;
    if (length > 0) {
      CO_TRY(current_, co_await open(segment, {all.offset + skipped, length}));
    }
  }
}

}  // namespace cairn::objects
