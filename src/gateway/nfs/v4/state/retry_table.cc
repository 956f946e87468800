#include "gateway/nfs/v4/state/retry_table.h"

#include <array>
#include <bit>
#include <utility>

#include "base/crc32c.h"

namespace cairn::nfs::v4 {
namespace {

// If the client never sends it again, a later and equal operation is taken for it. So this is short, though longer
// than a client needs to recover its session.
constexpr Duration kRetryTime = seconds(60);
constexpr size_t kMaxRetries = 65'536;
constexpr size_t kMaxRetriesOfHost = 4096;

uint64_t checksum_of(const mem::BufChain& data) {
  uint32_t crc = 0;
  data.for_each([&crc](std::span<const std::byte> slice) { crc = crc32c(slice, crc); });
  return uint64_t{data.size()} << 32 | crc;
}

// What stays the same in a new session: the caller, the handles, the names and the data.
std::optional<uint64_t> fingerprint_of(const RetryTable::Place& place) {
  const auto& [call, compound, written, index] = place;
  const Operation& operation = compound.operations[index];
  const auto* open = std::get_if<args::Open>(&operation.arguments);
  XdrWriter all;
  if (open != nullptr && open->creation != args::Open::Creation::none) {
    all.opaque(open->name);
  } else if (const auto* create = std::get_if<args::Create>(&operation.arguments)) {
    all.opaque(create->name).u32(create->type).opaque(create->target);
  } else if (const auto* link = std::get_if<args::Link>(&operation.arguments)) {
    all.opaque(link->name);
  } else if (const auto* remove = std::get_if<args::Remove>(&operation.arguments)) {
    all.opaque(remove->name);
  } else if (const auto* rename = std::get_if<args::Rename>(&operation.arguments)) {
    all.opaque(rename->name).opaque(rename->to_name);
  } else if (const auto* xattr = std::get_if<args::SetXattr>(&operation.arguments)) {
    all.opaque(xattr->name).u32(xattr->mode).opaque(xattr->value.value_or(""));
  } else if (const auto* change = std::get_if<args::SetAttributes>(&operation.arguments)) {
    write_bitmap(all, change->attributes.mask);
    all.opaque(change->attributes.values);
  } else if (const auto* write = std::get_if<args::Write>(&operation.arguments)) {
    all.u64(write->offset).u64(write->data ? hash_of(*write->data) : checksum_of(written));
  } else if (const auto* hole = std::get_if<args::Deallocate>(&operation.arguments)) {
    all.u64(hole->offset).u64(hole->length);
  } else if (const auto* clone = std::get_if<args::Clone>(&operation.arguments)) {
    all.u64(clone->source_offset).u64(clone->offset).u64(clone->length);
  } else if (const auto* lock = std::get_if<args::Lock>(&operation.arguments)) {
    // The stateid keeps it to one client ID: what an earlier one was granted may have been released since.
    all.u32(lock->state.client).u64(lock->state.number).u32(std::to_underlying(lock->kind));
    all.u64(lock->offset).u64(lock->length).opaque(lock->owner.value_or(""));
  } else {
    return std::nullopt;
  }
  all.u32(std::to_underlying(operation.opcode))
      .fixed(bytes_of(host_of(call.peer)))
      .u32(call.head.caller.uid)
      .flag(call.peer.port() < kFirstUnprivilegedPort);
  for (size_t i = 0; i < index; ++i) {
    const Arguments& earlier = compound.operations[i].arguments;
    if (const auto* put = std::get_if<args::PutHandle>(&earlier)) all.opaque(put->handle);
    if (const auto* lookup = std::get_if<args::Lookup>(&earlier)) all.opaque(lookup->name);
  }
  return hash_of(all.take());
}

}  // namespace

Id128 request_id_of(const args::Sequence& sequence, size_t index) {
  auto halves = std::bit_cast<std::array<uint64_t, 2>>(sequence.session);
  halves[0] ^= uint64_t{sequence.sequence} << 32 | uint64_t{sequence.slot} << 16 | index << 4;
  halves[0] &= ~uint64_t{15};
  return std::bit_cast<Id128>(halves);
}

void RetryTable::forget_expired() {
  const Time now = clock_.now();
  if (now < next_cleaning_) return;
  next_cleaning_ = now + seconds(1);
  std::erase_if(entries_, [now](const auto& entry) { return entry.second.until < now; });
  counts_.clear();
  for (const auto& [fingerprint, entry] : entries_) ++counts_[entry.host];
}

void RetryTable::note(const Place& place, Id128 id) {
  forget_expired();
  const Host host = host_of(place.call.peer);
  const auto fingerprint = entries_.size() < kMaxRetries ? fingerprint_of(place) : std::nullopt;
  // The first copy is the one that may have taken effect.
  if (fingerprint && ++counts_[host] <= kMaxRetriesOfHost)
    entries_.try_emplace(*fingerprint, id, host, clock_.now() + kRetryTime);
}

std::optional<Id128> RetryTable::take(const Place& place) {
  if (entries_.empty()) return std::nullopt;
  forget_expired();
  const auto fingerprint = fingerprint_of(place);
  const auto entry = fingerprint ? entries_.extract(*fingerprint) : decltype(entries_)::node_type();
  return entry ? std::optional(entry.mapped().id) : std::nullopt;
}

}  // namespace cairn::nfs::v4
