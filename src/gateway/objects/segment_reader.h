// SegmentReader: a range of a large object. Opens one segment at a time, and fails if that isn't what the manifest
// says.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "gateway/objects/entity.h"

namespace cairn::objects {

class SegmentReader final : public object::Reader {
 public:
  SegmentReader(Requester& requester, const Entity& entity, object::ByteRange range, const Follow& follow)
      : requester_(requester),
        account_(entity.bucket->info.user),
        info_(entity.info),
        segments_(entity.segments),
        skip_(range.offset),
        left_(range.length),
        follow_{
            .dynamic_segments = false, .into_other_accounts = follow.into_other_accounts, .depth = follow.depth + 1} {}

  const object::ObjectInfo& info() const override { return info_; }
  Task<Result<mem::BufChain>> next() override;
  void pause(size_t unused_bytes) override { current_->pause(unused_bytes); }

 private:
  Task<Result<std::unique_ptr<object::Reader>>> open(const Segment& segment, object::ByteRange range);

  Requester& requester_;
  std::string account_;
  object::ObjectInfo info_;
  std::vector<Segment> segments_;
  size_t next_segment_ = 0;
  uint64_t skip_;  // bytes before the range, in the segments from next_segment_ on
  uint64_t left_;  // bytes of the range in those
  Follow follow_;  // in a segment
  std::unique_ptr<object::Reader> current_;
};

}  // namespace cairn::objects
