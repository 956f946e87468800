// InflightLog: which requests have been fetched and not completed, in memory that the front end keeps for the next
// daemon. Requests complete in any order, so the rings alone don't tell. The layout is the back end's own, and a daemon
// of a later release must read it:
//
//   version | volume id | InflightQueue for each queue | the guest's ticket
//
// The ticket is in the file, but beyond the size that the front end is told. Earlier releases write none.
//
// Invariant, wherever the process dies: fetched = the used ring's index + marked heads, after recover().
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <vector>

#include "base/fd.h"
#include "base/id.h"
#include "block/guest_ticket.h"
#include "gateway/vhost/memory/shared_mapping.h"
#include "gateway/vhost/protocol.h"
#include "gateway/vhost/virtio.h"

namespace cairn::vhost {

class InflightQueue {
 public:
  void fetched(uint16_t head) { store_shared<uint8_t>(marks_.at(head), 1); }
  // Before and after the used ring's index is published.
  void completing(uint16_t head) { store_shared(last_head_, head); }
  void completed(uint16_t head, uint16_t used_index) {
    store_shared<uint8_t>(marks_.at(head), 0);
    store_shared(used_index_, used_index);
  }
  // Whether this log has recorded the completions of a ring with that index. It can be one behind.
  bool matches(uint16_t used_index) const {
    return load_shared(last_head_) != kNeverStarted &&
           static_cast<uint16_t>(used_index - load_shared(used_index_)) <= 1;
  }
  // The heads to execute again. A driver relies on no order among requests that are in flight together.
  std::vector<uint16_t> recover(uint16_t used_index, uint16_t queue_size);

 private:
  // Until the first recover(). Earlier releases read it as head 0.
  static constexpr uint16_t kNeverStarted = kMaxQueueSize;

  uint16_t used_index_ = 0;
  uint16_t last_head_ = kNeverStarted;
  std::array<uint8_t, kMaxQueueSize> marks_{};
};
static_assert(sizeof(InflightQueue) == 1028);

class InflightLog {
 public:
  // An empty one for `area`'s queues. Fills in its size and offset.
  static Result<Fd> create(InflightArea& area, Id128 volume);
  static Result<InflightLog> open(int fd, const InflightArea& area, BusFault& fault);

  static std::optional<block::GuestTicket> load_ticket(int fd, const InflightArea& area);
  static Result<void> store_ticket(int fd, const InflightArea& area, block::GuestTicket ticket);

  // Errors: the log lacks this queue, or was made for another volume.
  Result<InflightQueue*> queue(uint32_t index, Id128 volume) const;

 private:
  std::unique_ptr<SharedMapping> mapping_;
};

}  // namespace cairn::vhost
