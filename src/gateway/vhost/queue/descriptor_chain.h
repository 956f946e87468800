// DescriptorChain: the buffers of one request (Virtio 1.2, section 2.7.5).
#pragma once

#include <memory>
#include <span>

#include "gateway/vhost/memory/guest_memory.h"
#include "gateway/vhost/virtio.h"

namespace cairn::vhost {

struct DescriptorChain {
  uint16_t head = 0;
  std::shared_ptr<const GuestMemory> memory{};  // keeps the buffers mapped
  GuestBuffer readable{};
  GuestBuffer writable{};

  // Reads each descriptor once, and trusts none. Errors: protocol_error.
  static Result<DescriptorChain> walk(std::span<const Descriptor> table, uint16_t head,
                                      std::shared_ptr<const GuestMemory> memory);
};

}  // namespace cairn::vhost
