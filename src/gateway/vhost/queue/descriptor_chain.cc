#include "gateway/vhost/queue/descriptor_chain.h"

#include <optional>
#include <utility>

namespace cairn::vhost {
namespace {

Error bad_chain(const char* why) { return {Errc::protocol_error, why}; }

Result<Descriptor> direct_descriptor(std::span<const Descriptor> table, uint16_t index) {
  if (index >= table.size()) return bad_chain("a descriptor's index is beyond the queue");
  const Descriptor& one = table[index];
  return Descriptor{load_shared(one.address), load_shared(one.bytes), load_shared(one.flags), load_shared(one.next)};
}

Result<Descriptor> indirect_descriptor(const GuestMemory& memory, const Descriptor& table, uint16_t index) {
  if (index >= table.bytes / sizeof(Descriptor)) return bad_chain("a descriptor's index is beyond its indirect table");
  GuestBuffer entry;
  TRY(memory.append_to(entry, table.address + index * sizeof(Descriptor), sizeof(Descriptor)));
  return entry.take<Descriptor>();
}

}  // namespace

Result<DescriptorChain> DescriptorChain::walk(std::span<const Descriptor> table, uint16_t head,
                                              std::shared_ptr<const GuestMemory> memory) {
  DescriptorChain chain{.head = head, .memory = std::move(memory)};
  std::optional<Descriptor> indirect;
  uint16_t index = head;
  // Not this queue's size: Linux fills an indirect table up to the device's segment limit, however small the queue is.
  for (uint32_t count = 0; count <= kMaxQueueSize; ++count) {
    TRY(const Descriptor one,
        indirect ? indirect_descriptor(*chain.memory, *indirect, index) : direct_descriptor(table, index));
    const bool has_next = (one.flags & Descriptor::kNext) != 0;
    if ((one.flags & Descriptor::kIndirect) != 0) {
      if (indirect || has_next) return bad_chain("an indirect table is nested, or is not last in its chain");
      if (one.bytes % sizeof(Descriptor) != 0) return bad_chain("an indirect table ends within a descriptor");
      indirect = one;
      index = 0;
      continue;
    }
    const bool is_writable = (one.flags & Descriptor::kWritable) != 0;
    if (!is_writable && chain.writable.size() > 0) return bad_chain("a readable descriptor follows a writable one");
    TRY(chain.memory->append_to(is_writable ? chain.writable : chain.readable, one.address, one.bytes));
    if (chain.readable.size() + chain.writable.size() > UINT32_MAX) return bad_chain("a request exceeds 4 GiB");
    if (!has_next) return chain;
    index = one.next;
  }
  return bad_chain("a descriptor chain loops, or is too long");
}

}  // namespace cairn::vhost
