// Virtqueue: the device's side of a running split virtqueue (Virtio 1.2, section 2.7). It does no I/O.
//
// Invariant: a head is in flight at most once, from fetch() until complete().
#pragma once

#include <bitset>
#include <memory>
#include <vector>

#include "gateway/vhost/queue/descriptor_chain.h"
#include "gateway/vhost/queue/inflight_log.h"

namespace cairn::vhost {

class Virtqueue {
 public:
  struct Layout {
    uint32_t size = 0;
    uint16_t next_available = 0;  // unless an in-flight log knows better
    VringAddresses addresses{};
  };
  // `inflight` may be null, and outlives the queue. Its requests are fetched first.
  static Result<Virtqueue> open(const Layout& layout, std::shared_ptr<const GuestMemory> memory,
                                InflightQueue* inflight, bool event_index);

  uint16_t next_available() const { return next_available_; }
  uint16_t next_used() const { return next_used_; }
  bool has_requests() const { return !recovered_.empty() || load_shared(available_->index) != next_available_; }
  // After has_requests(). Errors: protocol_error; the request stays in the ring.
  Result<DescriptorChain> fetch(std::shared_ptr<const GuestMemory> memory);
  void complete(uint16_t head, uint32_t written_bytes);

  // Whether the driver wants an interrupt for the completions since the last call.
  bool take_interrupt();
  // has_requests() must be asked afterwards: the driver may have added one without a kick.
  void enable_kicks();
  void disable_kicks();

  size_t size() const { return table_.size(); }
  size_t used_ring_bytes() const { return sizeof(RingHeader) + size() * sizeof(UsedEntry) + sizeof(uint16_t); }

  // The used ring identifies a guest across a migration: it travels with the memory, and only the device writes it.
  // 0 for a ring that has not been used.
  uint32_t digest() const;
  // Makes the digest unique, by a number in the entry that the next completion overwrites. If the driver may not
  // have read that entry yet, it counts up in a spare word instead.
  void stamp(uint32_t random);
  // False for a ring that the driver has just set up.
  bool has_been_used() const;

 private:
  // Whether the driver may have yet to read every entry of the used ring.
  bool may_be_full() const;
  uint16_t& spare_word() const;
  UsedEntry& next_used_entry() const { return used_entries()[next_used_ & (size() - 1)]; }
  // The entry after the last one is the event index.
  const uint16_t* available_entries() const { return reinterpret_cast<const uint16_t*>(available_ + 1); }
  UsedEntry* used_entries() const { return reinterpret_cast<UsedEntry*>(used_ + 1); }

  std::shared_ptr<const GuestMemory> memory_;  // of the rings
  std::span<const Descriptor> table_;
  const RingHeader* available_ = nullptr;
  RingHeader* used_ = nullptr;
  InflightQueue* inflight_ = nullptr;
  bool event_index_ = false;
  uint16_t next_available_ = 0;
  uint16_t next_used_ = 0;
  uint16_t announced_used_ = 0;  // next_used_ at the last take_interrupt()
  std::vector<uint16_t> recovered_;
  std::bitset<kMaxQueueSize> in_flight_;
};

}  // namespace cairn::vhost
