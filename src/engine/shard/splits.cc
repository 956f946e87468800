#include "engine/shard/splits.h"

#include <algorithm>

#include "engine/maps/chunk_record.h"
#include "kv/prefix_store.h"

namespace cairn::engine {

Task<Result<void>> Splits::load(kv::OrderedStore& store) {
  const std::string prefix = key_prefix(KeySpace::split);
  CO_TRY(const auto page,
         co_await store.scan(
             {.begin = prefix, .end = kv::prefix_end(prefix), .max_items = SIZE_MAX, .max_bytes = SIZE_MAX}));
  for (const auto& item : page.items) {
    const auto child = parse_mark_key(KeySpace::split, item.key);
    CO_TRY(const SplitRecord record, decode_split(item.value));
    if (!child || *child <= record.parent) co_return Error(Errc::corrupt, "the metadata store has an invalid split");
    add(record.parent, *child, record.first_hash);
  }
  co_return Result<void>{};
}

void Splits::add(GroupId parent, GroupId child, uint32_t first_hash) {
  ASSERT(parent < child);  // or owner() might not end
  by_parent_[{parent, first_hash}] = child;
  children_.insert(child);
}

GroupId Splits::owner(GroupId stored, const ChunkId& chunk) const {
  if (by_parent_.empty()) return stored;
  const uint32_t hash = chunk_hash(chunk);
  for (GroupId group = stored;;) {
    auto split = by_parent_.upper_bound({group, hash});
    if (split == by_parent_.begin() || (--split)->first.first != group) return group;
    group = split->second;
  }
}

// A parent has a lower number than its child, so one descending pass finds all ancestors.
std::vector<Splits::Origin> Splits::lineage(GroupId group) const {
  HashRange hashes;
  const auto end_before = [&](auto split, GroupId parent) {
    if (split != by_parent_.end() && split->first.first == parent)
      hashes.last = std::min(hashes.last, std::max(split->first.second, 1U) - 1);
  };
  end_before(by_parent_.lower_bound({group, 0}), group);
  std::vector<Origin> origins{{group, hashes}};
  for (auto split = by_parent_.rbegin(); split != by_parent_.rend(); ++split) {
    if (split->second != origins.back().group) continue;
    const auto [parent, first_hash] = split->first;
    hashes.first = std::max(hashes.first, first_hash);
    end_before(split.base(), parent);
    origins.push_back({parent, hashes});
  }
  return origins;
}

}  // namespace cairn::engine
