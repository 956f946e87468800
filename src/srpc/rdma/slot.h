// Slots: the unit in which a stream's bytes travel. Each SEND is one slot: this header, then bytes of the stream.
//
// Credits. A side may have as many SENDs on their way as the other has receives posted. Who has posted one anew owes
// the credit, and pays with the next SEND of its own, or by a bare one when it owes half a window. Bytes never take the
// last credit: it is for bare ones. So credits can be paid even when both windows are used up, and a bare one's own
// credit always comes back: it was sent because the other had sent half a window before, and pays with what it sends
// next. (A window has four credits or more for that.)
//
// A window may grow and shrink where its receives are shared (shared_receives.h): it grows as more credits are paid
// than were owed, and shrinks as some aren't. It follows what the sender says that it still has to send.
#pragma once

#include <cstdint>
#include <utility>

#include "base/assert.h"
#include "base/endian.h"

namespace cairn::srpc::rdma {

struct SlotHeader {
  static constexpr uint8_t kEnd = 1;  // the sender's last bytes are in this slot or were in one before

  Le16 bytes = 0;    // of the stream, behind the header
  Le16 credits = 0;  // that come back to the receiver
  uint8_t flags = 0;
  uint8_t zero = 0;
  Le16 waiting = 0;  // slots that the sender would fill next if it could
};
static_assert(sizeof(SlotHeader) == 8 && alignof(SlotHeader) == 1);

inline constexpr uint16_t kMinSlots = 4;
inline constexpr uint16_t kMaxSlots = 1024;
inline constexpr uint32_t kMinSlotBytes = 256;
inline constexpr uint32_t kMaxSlotBytes = 65536;

class Credits {
 public:
  // `posted`: receives of this side; `window`: of the other, now, and `most`, what that may grow to.
  Credits(uint16_t posted, uint16_t window, uint16_t most) : posted_(posted), most_(most), left_(window) {
    ASSERT(posted >= kMinSlots && window >= kMinSlots);
  }

  bool bytes_may_go() const { return left_ >= 2; }
  bool bare_may_go() const { return left_ >= 1; }
  // A bare one should go if nothing else does.
  bool bare_is_due() const { return owed_ >= posted_ / 2; }
  // One SEND goes. Returns what it pays.
  uint16_t take() {
    ASSERT(left_ >= 1);
    --left_;
    return std::exchange(owed_, uint16_t{0});
  }
  // A receive was posted anew.
  void reposted() {
    ++owed_;
    ASSERT(owed_ <= posted_);
  }
  // The other side pays. False: more than it owes.
  bool paid(uint16_t credits) {
    if (credits > most_ - left_) return false;
    left_ = static_cast<uint16_t>(left_ + credits);
    return true;
  }
  // Whether the other side had a credit for one more SEND that has come, when `held` earlier ones aren't posted anew.
  bool may_have_sent(size_t held) const { return owed_ + held < posted_; }
  // What of `posted` can't be taken back, since the other side counts on it or has filled it.
  uint16_t promised() const { return static_cast<uint16_t>(posted_ - owed_); }
  // This side has another number of receives for the other from now on: promised() or more.
  void resize(uint16_t posted) {
    ASSERT(posted >= kMinSlots && posted >= promised());
    owed_ = static_cast<uint16_t>(posted - promised());
    posted_ = posted;
  }
  uint16_t posted() const { return posted_; }

 private:
  uint16_t posted_;
  uint16_t most_;
  uint16_t left_;      // Invariant: left_ <= most_
  uint16_t owed_ = 0;  // Invariant: owed_ <= posted_
};

}  // namespace cairn::srpc::rdma
