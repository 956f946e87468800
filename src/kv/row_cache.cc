#include "kv/row_cache.h"

#include <functional>

namespace cairn::kv {
namespace {

size_t row_slot(std::string_view key) { return std::hash<std::string_view>()(key) % RowCache::kSlots; }

bool row_fits(std::string_view key, const std::optional<std::string>& value) {
  return key.size() + (value ? value->size() : 0) <= RowCache::kMaxRowBytes;
}

}  // namespace

const std::optional<std::string>* RowCache::find(std::string_view key) const {
  if (slots_.empty()) return nullptr;
  const Slot& slot = slots_[row_slot(key)];
  return slot.used && slot.key == key ? &slot.value : nullptr;
}

void RowCache::insert(std::string_view key, const std::optional<std::string>& value) {
  if (!row_fits(key, value)) return;
  slots_.resize(kSlots);
  Slot& slot = slots_[row_slot(key)];
  slot.used = true;
  slot.key = key;
  slot.value = value;
}

void RowCache::update(const Mutation& written) {
  if (slots_.empty()) return;
  Slot& slot = slots_[row_slot(written.key)];
  if (!slot.used || slot.key != written.key) return;
  slot.used = row_fits(written.key, written.value);
  if (slot.used) slot.value = written.value;
}

}  // namespace cairn::kv
