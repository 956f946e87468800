// Disk: executes virtio-blk requests on a volume (Virtio 1.2, section 5.2).
//
// Payload is copied exactly once, between the guest and the pool. The guest could change it after its checksum is
// made, a held write is sent again, and servers that use RDMA or shared memory can reach all of the pool.
#pragma once

#include <optional>

#include "base/log_gate.h"
#include "block/guest_session.h"
#include "block/held_volume.h"
#include "gateway/vhost/queue/descriptor_chain.h"
#include "mem/pool.h"
#include "reactor/sync.h"

namespace cairn::vhost {

class Disk {
 public:
  // Of payload in flight. The pool's blocks can be four times as large as what they hold.
  static constexpr size_t kBufferBytes = size_t{16} << 20;

  // All outlive the disk. Either `volume` or `guests` is null.
  Disk(mem::Pool& pool, block::HeldVolume* volume, block::GuestSession* guests, const BusFault& fault)
      : pool_(pool),
        volume_(volume),
        guests_(guests),
        guest_{.ticket = guests == nullptr ? block::GuestTicket() : guests->issue()},
        fault_(fault),
        buffer_(pool.loop(), kBufferBytes) {}

  Id128 id() const { return info().id; }
  uint64_t features() const;
  BlockConfig config() const;
  block::GuestSession* guests() const { return guests_; }
  block::Guest& guest() { return guest_; }
  block::GuestTicket ticket() const { return guest_.ticket; }
  // Without this call, the guest counts as new.
  void set_ticket(block::GuestTicket ticket) { guest_.ticket = ticket; }
  bool is_guest_replaced() const { return guests_ != nullptr && guests_->is_replaced(ticket()); }

  bool can_migrate() const { return guests_ == nullptr || guests_->can_migrate(); }
  bool can_offer() const { return guests_ != nullptr && guests_->can_offer(ticket()); }
  bool is_in_handover() const { return guests_ != nullptr && guests_->is_in_handover(ticket()); }
  Task<Result<void>> claim(CancelToken cancel) { return guests_->admit(&guest_, cancel); }

  // Sets the request's status, and returns how many bytes it wrote to the guest. After an error the request must not
  // complete: it has no header or no room for a status (protocol_error), or was cancelled.
  Task<Result<uint32_t>> execute(DescriptorChain* chain, CancelToken cancel);
  // Between these calls, requests don't wait for rate limits, since the guest is frozen while a queue stops.
  void begin_drain() { drain_->cancel(); }
  void end_drain() { drain_.emplace(); }

 private:
  bool must_claim() const { return guests_ != nullptr && !guests_->is_current(ticket()); }
  const block::VolumeInfo& info() const { return guests_ != nullptr ? guests_->info() : volume_->info(); }
  // Unless must_claim().
  block::HeldVolume& volume() const { return guests_ != nullptr ? guests_->volume() : *volume_; }
  // Of requests that don't use the volume.
  Result<void> answer(BlockType type, GuestBuffer& reply);
  Result<block::Range> range_of(uint64_t sector, uint64_t bytes) const;
  Result<void> check_memory() const;
  Task<Result<void>> wait_for_turn(uint64_t bytes, CancelToken cancel);
  Task<Result<void>> transfer(BlockHeader header, DescriptorChain* chain, CancelToken cancel);
  Task<Result<void>> clear(BlockType type, GuestBuffer* ranges, CancelToken cancel);
  void copy_from_guest(GuestBuffer& from, std::span<std::byte> to);
  void copy_to_guest(std::span<const std::byte> from, GuestBuffer& to);

  mem::Pool& pool_;
  block::HeldVolume* const volume_;
  block::GuestSession* const guests_;
  block::Guest guest_;
  const BusFault& fault_;
  Semaphore buffer_;
  std::optional<CancelSource> drain_{std::in_place};
  LogGate failures_;
};

}  // namespace cairn::vhost
