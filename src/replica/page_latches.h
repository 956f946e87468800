// PageLatches: who changes which pages of a chunk now.
//
// A write of part of a page reads the rest of it first, and a compare-and-write reads what it compares: between the
// read and the moment the entry is applied nobody else may change these pages. All others only say that they change
// some, and don't disturb each other: the log has them in order.
//
//   before \ new    change    alone
//   change          go        wait        where both touch a page
//   alone           wait      wait
//
// First come, first served on each page, so that none is starved; nobody holds one hold while waiting for another, so
// none waits for ever.
#pragma once

#include <array>
#include <boost/intrusive/list.hpp>

#include "base/status.h"
#include "engine/types.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::replica {

class PageLatches {
 public:
  enum class Mode : uint8_t { change, alone };

  // Takes its place when it is made, and gives it up when it is destroyed: before its latches.
  class Hold : public boost::intrusive::list_base_hook<> {
   public:
    // The pages that `range` touches; the whole chunk when its length is 0.
    Hold(PageLatches& latches, engine::ChunkId chunk, engine::Extent range, Mode mode);
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;
    ~Hold();

    // Nobody is in the way. Otherwise wait(); then it is granted, or the token's reason is returned.
    bool granted() const { return granted_; }
    Task<Result<void>> wait(CancelToken cancel);

   private:
    friend class PageLatches;
    bool is_in_way_of(const Hold& later) const {
      return (mode_ == Mode::alone || later.mode_ == Mode::alone) && chunk_ == later.chunk_ &&
             first_page_ < later.end_page_ && later.first_page_ < end_page_;
    }

    PageLatches& latches_;
    const engine::ChunkId chunk_;
    const uint32_t first_page_;
    const uint32_t end_page_;
    const Mode mode_;
    bool granted_ = false;
    Event changed_;
  };

  explicit PageLatches(Loop& loop) : loop_(loop) {}
  PageLatches(const PageLatches&) = delete;
  PageLatches& operator=(const PageLatches&) = delete;

 private:
  using Holds = boost::intrusive::list<Hold, boost::intrusive::constant_time_size<false>>;  // in order of arrival
  static constexpr int kBucketBits = 5;

  Holds& bucket_of(engine::ChunkId chunk);
  static bool is_free(const Holds& holds, const Hold& hold);

  Loop& loop_;
  // Chunks share them, so that a write allocates nothing here.
  std::array<Holds, size_t{1} << kBucketBits> buckets_;
  size_t alone_ = 0;  // holds of that mode. Mostly none, and then nobody has to look at the others
};

}  // namespace cairn::replica
