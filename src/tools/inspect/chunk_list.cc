#include "tools/inspect/chunk_list.h"

#include <algorithm>

#include "engine/chunk_record.h"

namespace cairn::inspect {

using engine::KeySpace;

bool ChunkList::good() const {
  return std::ranges::all_of(items, [](const Item& item) { return item.chunk.has_value(); });
}

Task<Result<ChunkList>> list_chunks(kv::OrderedStore& store, uint32_t unit_count, engine::ChunkId after, size_t limit) {
  ChunkList list;
  // No chunk has the id zero, so this begins behind `after` in any case.
  kv::ScanOptions options{.begin = engine::chunk_key(after) + '\0',
                          .end = engine::key_prefix(static_cast<KeySpace>(static_cast<char>(KeySpace::chunk) + 1))};
  for (;;) {
    CO_TRY(const auto page, co_await store.scan(options));
    for (const auto& item : page.items) {
      if (list.items.size() == limit) {
        list.more = true;
        co_return list;
      }
      const auto id = engine::parse_chunk_key(item.key);
      if (!id) co_return Error(Errc::corrupt, "the metadata store contains an unknown key");
      list.items.push_back({*id, engine::decode_chunk(item.value, unit_count)});
    }
    if (!page.more || page.items.empty()) co_return list;
    options.begin = page.items.back().key + '\0';
  }
}

std::vector<uint32_t> units_of(const engine::Chunk& chunk) {
  std::vector<uint32_t> units;
  for (uint32_t i = 0; i < chunk.slots.size(); ++i) {
    if (!chunk.slots[i].mapped()) continue;
    units.push_back(chunk.slots[i].unit.value);
    for (const engine::Inherited& one : chunk.slots.inherited()) {
      if (one.slot == i) units.push_back(one.unit.value);
    }
  }
  return units;
}

}  // namespace cairn::inspect
