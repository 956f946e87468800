#include "replica/unconfirmed_repairs.h"

#include <fmt/format.h>

#include <span>

#include "base/decimal.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "control/placement.h"
#include "kv/prefix_store.h"
#include "replica/group_host.h"

namespace cairn::replica {

std::string UnconfirmedRepair::key() const {
  return fmt::format("{}{}/{}+{}", kKeyPrefix, chunk.to_string(), range.offset, range.length);
}

std::optional<UnconfirmedRepair> UnconfirmedRepair::of_key(std::string_view key) {
  if (!key.starts_with(kKeyPrefix)) return std::nullopt;
  key.remove_prefix(kKeyPrefix.size());
  const size_t slash = key.find('/');
  const size_t plus = key.find('+', slash);
  if (plus == std::string_view::npos) return std::nullopt;
  const auto id = Id128::parse(key.substr(0, slash));
  const auto offset = parse_decimal<uint32_t>(key.substr(slash + 1, plus - slash - 1));
  const auto length = parse_decimal<uint32_t>(key.substr(plus + 1));
  if (!id || !offset || !length) return std::nullopt;
  return UnconfirmedRepair{.chunk = *id, .range = {*offset, *length}};
}

kv::ScanOptions UnconfirmedRepair::all_keys() {
  return {.begin = std::string(kKeyPrefix), .end = kv::prefix_end(kKeyPrefix)};
}

Alarm UnconfirmedRepair::alarm() {
  return {.code = health_code::kRepairUnconfirmed,
          .what = "corrupt data of volumes or files was repaired from a copy that may be outdated",
          .danger = "a block that contains its own CRC32C, such as file system metadata, may have older content",
          .cure =
              "list the volumes, files and ranges: cairn check repairs; check the file systems and databases in "
              "them, then: cairn check repairs --accept"};
}

Alarm UnconfirmedRepair::pending_alarm() {
  Alarm pending = alarm();
  pending.what += "; the ranges are still being recorded";
  return pending;
}

void UnconfirmedRepairs::add(engine::ChunkId chunk, engine::Extent range) {
  if (!control::VersionedChunk::is(chunk)) return;
  LOG(warn, "corrupt data was repaired from a copy that may be outdated (chunk {}, {} bytes at offset {})",
      chunk.to_string(), range.length, range.offset);
  const kv::Mutation record{.key = UnconfirmedRepair{.chunk = chunk, .range = range}.key(), .value = ""};
  keys_.insert(record.key);
  update_alarm();
  // Any shard that has the chunk may be the one that is repaired.
  for (const GroupHost::ShardRef& ref : host_.shards()) {
    if (!ref.shard->health() || !ref.shard->stat(chunk)) continue;
    if (const Result<void> written = ref.store->write(std::span(&record, 1)); !written)
      LOG(warn, "shard {} can't record that repair: {}", ref.number, written.error().to_string());
  }
}

Task<void> UnconfirmedRepairs::load(kv::OrderedStore* store) {
  kv::ScanOptions rest = UnconfirmedRepair::all_keys();
  // The store's scrubber reports a store that can't be read.
  while (const auto page = co_await store->scan(rest)) {
    for (const kv::KeyValue& item : page->items) keys_.insert(item.key);
    if (!page->more) break;
    rest.begin = page->items.back().key + '\0';
  }
  update_alarm();
}

void UnconfirmedRepairs::forget(std::vector<kv::Mutation> stored) {
  for (kv::Mutation& record : stored) {
    keys_.erase(record.key);
    record.value.reset();
  }
  // A key whose deletion is lost is only reported once more.
  for (const GroupHost::ShardRef& ref : host_.shards()) {
    if (ref.shard->health()) (void)ref.store->write(stored);
  }
  update_alarm();
}

void UnconfirmedRepairs::update_alarm() {
  constexpr const char* kCause = "repair_unconfirmed/local";
  if (keys_.empty()) {
    alarms_.clear(kCause);
  } else {
    alarms_.raise(kCause, UnconfirmedRepair::pending_alarm());
  }
}

}  // namespace cairn::replica
