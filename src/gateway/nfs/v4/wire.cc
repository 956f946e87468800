#include "gateway/nfs/v4/wire.h"

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "base/sha256.h"
#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v4 {
namespace {

constexpr uint32_t kMaxBitmapWords = 64;

// Reads up to the operation's offset.
bool begins_with_io(XdrReader& reader, Opcode wanted) {
  constexpr size_t kSequenceBytes = 32;
  constexpr size_t kStateAndOffsetBytes = 24;
  const auto is_next = [&reader](Opcode opcode) { return reader.u32() == std::to_underlying(opcode); };
  (void)reader.opaque(kMaxTagBytes);
  (void)reader.u32();  // the minor version
  if (reader.u32() < 3 || !is_next(Opcode::sequence)) return false;
  (void)reader.fixed(kSequenceBytes);
  if (!is_next(Opcode::putfh)) return false;
  (void)reader.opaque(kMaxHandleBytes);
  if (!is_next(wanted)) return false;
  (void)reader.fixed(kStateAndOffsetBytes);
  return true;
}

}  // namespace

Code code_of(file::Status status) {
  using file::Status;
  switch (status) {
    case Status::no_xattr:
      return Code::noxattr;
    case Status::xattr_too_large:
      return Code::xattr2big;
    case Status::locked:
      return Code::denied;
    case Status::share_denied:
      return Code::locked;
    case Status::too_many_locks:
    case Status::too_many_open_files:
      return Code::nospc;
    case Status::session_expired:
      return Code::expired;
    case Status::in_grace:
      return Code::grace;
    case Status::not_reclaimable:
      return Code::reclaim_bad;
    default:
      return static_cast<Code>(v3::status_code(status));
  }
}

Bitmap read_bitmap(XdrReader& reader) {
  Bitmap bits;
  for (uint32_t i = 0, words = reader.at_most(kMaxBitmapWords); i < words; ++i) {
    const uint32_t word = reader.u32();
    if (size_t{i} * 32 < bits.size()) {
      bits |= Bitmap(word) << (size_t{i} * 32);
    } else if (word != 0) {
      bits.set(bits.size() - 1);
    }
  }
  return bits;
}

void write_bitmap(XdrWriter& out, const Bitmap& bits) {
  uint32_t words = 0;
  while ((bits >> (size_t{words} * 32)).any()) ++words;
  out.u32(words);
  for (size_t i = 0; i < words; ++i) out.u32(static_cast<uint32_t>((bits >> (i * 32) & Bitmap(UINT32_MAX)).to_ulong()));
}

std::optional<uint32_t> length_of_plain_read(XdrReader& arguments) {
  if (!begins_with_io(arguments, Opcode::read)) return std::nullopt;
  return std::min(arguments.u32(), kMaxTransferBytes);
}

std::optional<uint32_t> length_of_plain_write(XdrReader& arguments) {
  if (!begins_with_io(arguments, Opcode::write)) return std::nullopt;
  (void)arguments.u32();  // how stable it must be
  const uint32_t length = arguments.at_most(kMaxTransferBytes);
  return arguments.ok() ? std::optional(length) : std::nullopt;
}

uint64_t hash_of(std::string_view bytes) { return std::bit_cast<std::array<uint64_t, 4>>(sha256(bytes))[0]; }

}  // namespace cairn::nfs::v4
