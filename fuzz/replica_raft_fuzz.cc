// What replicas send each other and keep of themselves: entries of a group's log, what they changed, its members, a
// replica's state. What is accepted must be possible for every shard, and come back from the encoder as it was.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "base/metrics.h"
#include "engine/entry_rules.h"
#include "engine/geometry.h"
#include "mem/pool.h"
#include "replica/catch_up/change_frames.h"
#include "replica/leader_hint.h"
#include "replica/peers/entry_frames.h"
#include "replica/storage/replica_state.h"
#include "srpc/testing/manual_loop.h"
#include "upgrade/old_texts.h"

namespace {

using namespace cairn;

constexpr size_t kMemory = size_t{2} << 20;

struct World {
  World() : storage(new std::byte[kMemory + mem::kPage]) {
    const auto at = (reinterpret_cast<uintptr_t>(storage.get()) + mem::kPage - 1) / mem::kPage * mem::kPage;
    pool.emplace(loop, registry, std::span(reinterpret_cast<std::byte*>(at), kMemory), 0);
  }
  srpc::testing::ManualLoop loop;
  Registry registry;
  std::unique_ptr<std::byte[]> storage;
  std::optional<mem::Pool> pool;
};

// Of `size` bytes, with `content` at its end, where bodies are.
mem::BufChain data_of(World& world, size_t size, std::string_view content) {
  size = std::clamp(size, content.size(), size_t{1} << 20);
  if (size == 0) return {};
  mem::Buf buf = *world.pool->try_alloc(size);
  std::memset(buf.writable(), 0, size);
  if (!content.empty()) std::memcpy(buf.writable() + size - content.size(), content.data(), content.size());
  return buf;
}

void fuzz_entries(World& world, std::string_view bytes) {
  struct Head {
    uint16_t count;
    uint16_t tail;
    uint32_t data;
  } head;
  if (bytes.size() < sizeof head) return;
  std::memcpy(&head, bytes.data(), sizeof head);
  bytes.remove_prefix(sizeof head);
  const std::string_view tail = bytes.substr(0, head.tail);
  const mem::BufChain data = data_of(world, head.data, bytes.substr(tail.size()));
  const auto entries = replica::unpack_entries(head.count, tail, data);
  if (!entries) return;
  ASSERT(entries->size() == head.count);
  size_t payload = 0;
  for (const replica::KeptEntry& kept : *entries) {
    ASSERT(engine::check(kept.entry));
    ASSERT(kept.pages.size() % engine::kPageBytes == 0);
    payload += kept.pages.size();
  }
  ASSERT(payload <= data.size());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static World world;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  fuzz_entries(world, bytes);
  if (const auto changes = replica::decode_changes(bytes)) ASSERT(replica::encode_changes(*changes) == bytes);
  const replica::LeaderHint hint =
      replica::hint_of(upgrade::infer_reason(Error(Errc::unavailable, std::string(bytes))));
  ASSERT(replica::hint_of(replica::with_hint(Error(Errc::unavailable), hint)).leader == hint.leader);
  if (const auto members = raft::Members::decode(bytes)) ASSERT(members->encode() == bytes);
  if (const auto state = replica::ReplicaState::decode(bytes)) {
    const std::string again = state->encode();
    ASSERT(replica::ReplicaState::decode(again)->encode() == again);
  }
  return 0;
}
