#include "engine/scrub/signature_table.h"

#include <algorithm>
#include <bit>
#include <string_view>
#include <utility>

#include "base/endian.h"
#include "engine/maps/chunk_record.h"
#include "engine/shard/shard_state.h"
#include "kv/prefix_store.h"
#include "reactor/turn.h"

namespace cairn::engine {
namespace {

constexpr size_t kMaxPendingSignatures = 256;
constexpr uint16_t kAllSignedUnits = UINT16_MAX;
static_assert(std::popcount(kAllSignedUnits) == kMaxSignedUnits);

// It needs no checksum, because a wrong signature only makes its user read the data.
struct SignatureOnDisk {
  static constexpr uint8_t kVersion = 1;
  uint8_t version;
  uint8_t pass;
  Le16 units;
  Le32 group;
  Le64 last_change;
  ChunkSignature signature;  // Zeroes at its end are not stored.
};
static_assert(sizeof(SignatureOnDisk) == 80);

// A request restarts the current pass, so it advances the tag too.
uint8_t pass_tag(uint64_t passes, bool is_requested) {
  return static_cast<uint8_t>(passes * 2 + (is_requested ? 1 : 0));
}

bool is_from_recent_pass(uint8_t tag, const ScrubMark& mark) {
  constexpr uint8_t kTagsOfTwoPasses = 4;
  const uint8_t oldest = mark.passes == 0 ? 0 : pass_tag(mark.passes - 1, mark.was_last_requested);
  return static_cast<uint8_t>(tag - oldest) < kTagsOfTwoPasses;
}

std::string signature_prefix(GroupId group, ChunkId chunk) {
  return mark_key(KeySpace::signature, group).append(chunk.bytes.begin(), chunk.bytes.end());
}

}  // namespace

kv::Mutation SignatureTable::Record::encode() const {
  SignatureOnDisk disk{};
  disk.version = SignatureOnDisk::kVersion;
  disk.pass = pass;
  disk.units = units;
  disk.group = group.value;
  disk.last_change = version.value;
  disk.signature = signature;
  const std::string_view bytes(reinterpret_cast<const char*>(&disk), sizeof disk);
  return {signature_prefix(group, chunk) + static_cast<char>(std::countr_zero(units)),
          std::string(bytes.substr(0, bytes.find_last_not_of('\0') + 1))};
}

std::optional<SignatureTable::Record> SignatureTable::Record::decode(const kv::KeyValue& item) {
  std::array<char, sizeof(SignatureOnDisk)> bytes{};
  if (item.key.size() <= sizeof(ChunkId) || item.value.size() > bytes.size()) return std::nullopt;
  // cairn-allow(memcpy): a record, not payload
  std::ranges::copy(item.value, bytes.begin());
  const auto disk = std::bit_cast<SignatureOnDisk>(bytes);
  if (disk.version != SignatureOnDisk::kVersion) return std::nullopt;
  Record record{.group = GroupId(disk.group),
                .version = Index(disk.last_change),
                .pass = disk.pass,
                .units = disk.units,
                .signature = disk.signature};
  // cairn-allow(memcpy): a key, not payload
  std::ranges::copy(std::span(item.key).last(sizeof(ChunkId) + 1).first(sizeof(ChunkId)), record.chunk.bytes.begin());
  return record;
}

void SignatureTable::Record::merge(const Record& other) {
  ASSERT(other.chunk == chunk);
  if (other.group != group || other.version != version) return;
  for (uint32_t index = 0; index < kMaxSignedUnits; ++index) {
    if (((other.units & ~units) >> index & 1) != 0) signature[index] = other.signature[index];
    if ((other.units >> index & 1) != 0 && signature[index] != other.signature[index]) conflicts |= 1U << index;
  }
  units |= other.units;
}

std::optional<SignatureTable::Record> SignatureTable::blank_record(ChunkId chunk) const {
  const UnitSigner* signer = state_.options.signer;
  if (signer == nullptr || !signer->signs(chunk)) return std::nullopt;
  const auto found = state_.chunks.stat(chunk);
  if (!found || found->size > kMaxSignedUnits * kUnitBytes) return std::nullopt;
  const uint32_t unit_count = (found->size + kUnitBytes - 1) / kUnitBytes;
  return Record{.chunk = chunk,
                .group = found->group,
                .version = found->last_change,
                .pass = pass_tag(state_.scrub.passes, state_.scrub.is_requested),
                .units = static_cast<uint16_t>(uint32_t{kAllSignedUnits} << unit_count)};
}

bool SignatureTable::is_current(const Record& record) const {
  const std::optional<Record> now = blank_record(record.chunk);
  return now && now->group == record.group && now->version == record.version;
}

void SignatureTable::add(ChunkId chunk, uint32_t index, uint16_t verified, std::span<const std::byte> bytes) {
  std::optional<Record> record = blank_record(chunk);
  if (!record || index >= kMaxSignedUnits || (record->units >> index & 1) != 0) return;
  const uint32_t chunk_size = state_.chunks.stat(chunk).value_or(ChunkStat()).size;
  const uint32_t size = std::min<uint32_t>(chunk_size - index * kUnitBytes, kUnitBytes);
  const size_t length = round_up(size, kPageBytes);
  if (std::cmp_less(std::countr_one(verified), length / kPageBytes)) return;
  record->signature[index] = state_.options.signer->sign(bytes.first(length));
  record->units |= 1U << index;
  remember(*record);
}

void SignatureTable::remember(const Record& record) {
  if (pending_.size() >= kMaxPendingSignatures && !pending_.contains(record.chunk)) store_pending();
  const auto [known, is_new] = pending_.try_emplace(record.chunk, record);
  if (is_new) return;
  const Record earlier = std::exchange(known->second, record);
  if (earlier.pass == record.pass) known->second.merge(earlier);
}

void SignatureTable::store_pending() {
  std::vector<kv::Mutation> records;
  for (const auto& [chunk, record] : std::exchange(pending_, {})) records.push_back(record.encode());
  if (!records.empty() && !state_.context.store.nearly_full()) (void)state_.context.store.write(records);
}

Task<void> SignatureTable::finish_pass(CancelToken token) {
  if (state_.options.signer == nullptr) co_return;
  store_pending();
  const std::string prefix = key_prefix(KeySpace::signature);
  for (kv::ScanOptions options{.begin = prefix, .end = kv::prefix_end(prefix)}; !token.cancelled();) {
    const auto page = co_await state_.context.store.scan(options);
    if (!page) co_return;
    std::vector<kv::Mutation> stale;
    for (const kv::KeyValue& item : page->items) {
      const std::optional<Record> record = Record::decode(item);
      if (!record || !is_current(*record)) stale.push_back({item.key, std::nullopt});
    }
    if (!stale.empty() && !state_.context.store.full()) (void)state_.context.store.write(stale);
    if (!page->more) co_return;
    options.begin = page->items.back().key + '\0';
    co_await state_.context.loop.yield();
  }
}

Task<Result<void>> SignatureTable::merge_stored(GroupId group, std::map<ChunkId, Record>* records) {
  if (records->empty()) co_return Result<void>();
  kv::ScanOptions options{.begin = signature_prefix(group, records->begin()->first),
                          .end = kv::prefix_end(signature_prefix(group, records->rbegin()->first))};
  for (;;) {
    CO_TRY(const auto page, co_await state_.context.store.scan(options));
    for (const kv::KeyValue& item : page.items) {
      const std::optional<Record> stored = Record::decode(item);
      if (stored && is_from_recent_pass(stored->pass, state_.scrub) && records->contains(stored->chunk))
        records->at(stored->chunk).merge(*stored);
    }
    if (!page.more) co_return Result<void>();
    options.begin = page.items.back().key + '\0';
  }
}

Task<void> SignatureTable::sign_by_reading(Shard* shard, Record* record, CancelToken token) {
  const auto first = static_cast<uint32_t>(std::countr_one(record->units));
  const uint32_t end = kMaxSignedUnits - static_cast<uint32_t>(std::countl_one(record->units));
  auto bytes =
      co_await shard->read(record->chunk, first * kUnitBytes, (end - first) * kUnitBytes, token, mem::Purpose::request);
  if (!bytes || !is_current(*record)) co_return;
  std::vector<std::byte> unit;
  for (uint32_t index = first; index < end; ++index) {
    unit.clear();
    bytes->split_front(std::min<size_t>(bytes->size(), kUnitBytes)).for_each([&unit](std::span<const std::byte> part) {
      unit.insert(unit.end(), part.begin(), part.end());
    });
    unit.resize(round_up(unit.size(), kPageBytes));
    record->signature[index] = state_.options.signer->sign(unit);
  }
  record->units = kAllSignedUnits;
  remember(*record);
}

Task<Result<ChunkSignatures>> SignatureTable::find(Shard* shard, GroupId group, std::vector<ChunkId> chunks,
                                                   IfUnsigned if_unsigned, CancelToken token) {
  if (closed_) co_return Error(Errc::closed);
  if (state_.damage) co_return *state_.damage;
  CO_TRY(co_await turn_.take(1, token));
  const Turn turn(turn_);
  std::map<ChunkId, Record> records;
  for (const ChunkId& chunk : chunks) {
    std::optional<Record> record = blank_record(chunk);
    if (!record) continue;
    if (const auto added = pending_.find(chunk);
        added != pending_.end() && is_from_recent_pass(added->second.pass, state_.scrub))
      record->merge(added->second);
    records.emplace(chunk, *record);
  }
  CO_TRY(co_await merge_stored(group, &records));
  ChunkSignatures signatures(chunks.size());
  for (size_t i = 0; i < chunks.size(); ++i) {
    if (!records.contains(chunks[i])) continue;
    Record& record = records.at(chunks[i]);
    // Passes divide a chunk differently, so an old record can outlast a newer one's arrival. Only the data can decide.
    record.units &= static_cast<uint16_t>(~record.conflicts);
    if (record.units != kAllSignedUnits && (if_unsigned == IfUnsigned::read || record.conflicts != 0) && !closed_)
      co_await sign_by_reading(shard, &record, token);
    if (record.units == kAllSignedUnits) signatures[i] = record.signature;
  }
  co_return signatures;
}

Task<void> SignatureTable::close() {
  closed_ = true;
  (void)co_await turn_.take(1);
  turn_.give();
}

}  // namespace cairn::engine
