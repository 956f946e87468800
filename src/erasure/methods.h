// The SRPC methods of the owners of positions. Numbers and structures are on the wire.
//
//   method            chunk        offset, length          data          reply data
//   fragment_write    a fragment                           all of it
//   fragment_read     a fragment   the range                             the bytes
//   fragment_delete   a fragment
//   fragment_list     a stripe     -, the limit                          the ids of the stripes after it
//   fragment_probe
//   fragment_repair   a fragment
//   fragment_note     a fragment   -, the positions that lack the stripe
//   fragment_check                 -, a Doubt              ids of stripes
//   fragment_sign                  -, an IfUnsigned        ids of stripes   a SignatureEntry for each
//   fragment_decode   a fragment
//   fragment_offer    a fragment                           all of it
//   corrupt_chunks                                                       the ids of the shard's, in any pool
//
// Except for the last, caller and server must have the same epoch of the group. Errors: stale_epoch with the newer map,
// or unavailable.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "engine/unit_signer.h"
#include "srpc/message.h"

namespace cairn::erasure::methods {

enum class Use : uint8_t {
  client,
  rebuild,  // no sign that clients are active
  repair,   // of corrupt pages: such a read starts no repair itself
};

// What fragment_check asks the owner to look for, besides the stripes that it names.
enum class Doubt : uint8_t { none, may_lack_any, lacks_many };

struct FragmentRequest {
  Le32 group;
  Le32 shard;
  Id128 device;
  Le64 epoch;
  Id128 chunk;
  Le32 offset;
  Le32 length;
  Use use = Use::client;
  std::array<uint8_t, 7> reserved{};
};
static_assert(sizeof(FragmentRequest) == 64);

inline constexpr uint32_t kMaxSignedStripes = 512;

struct SignatureEntry {
  engine::ChunkSignature signature{};
  uint8_t is_known = 0;
};
static_assert(sizeof(SignatureEntry) == 65);

template <uint16_t kNumber>
struct FragmentMethod {
  static constexpr srpc::MethodId kId{kNumber};
  using Request = FragmentRequest;
  using Reply = srpc::None;
};

// The message of Reason::room_expected.
inline constexpr std::string_view kRoomExpectedText = "the shard is full, and data is being moved to others";

struct FragmentWrite : FragmentMethod<0x0901> {
  static constexpr std::string_view kName = "fragment_write";
};
struct FragmentRead : FragmentMethod<0x0902> {
  static constexpr std::string_view kName = "fragment_read";
};
struct FragmentDelete : FragmentMethod<0x0903> {
  static constexpr std::string_view kName = "fragment_delete";
};
struct FragmentList : FragmentMethod<0x0904> {
  static constexpr std::string_view kName = "fragment_list";
};
// Succeeds if the place takes writes.
struct FragmentProbe : FragmentMethod<0x0905> {
  static constexpr std::string_view kName = "fragment_probe";
};
// The owner has the fragment when it returns.
struct FragmentRepair : FragmentMethod<0x0906> {
  static constexpr std::string_view kName = "fragment_repair";
};
struct FragmentNote : FragmentMethod<0x0907> {
  static constexpr std::string_view kName = "fragment_note";
};
struct FragmentCheck : FragmentMethod<0x0908> {
  static constexpr std::string_view kName = "fragment_check";
};
struct CorruptChunks : FragmentMethod<0x0909> {
  static constexpr std::string_view kName = "corrupt_chunks";
};

// The reply is empty while the shard runs a requested scrub.
struct FragmentSign : FragmentMethod<0x090a> {
  static constexpr std::string_view kName = "fragment_sign";
};
// If the owner lacks the fragment, it rebuilds it now, and offers the other rebuilding positions theirs.
struct FragmentDecode : FragmentMethod<0x090b> {
  static constexpr std::string_view kName = "fragment_decode";
};
struct FragmentOffer : FragmentMethod<0x090c> {
  static constexpr std::string_view kName = "fragment_offer";
};

}  // namespace cairn::erasure::methods
