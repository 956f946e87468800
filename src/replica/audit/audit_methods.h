// The methods with which a dropped copy has a remaining one verified and repaired.
#pragma once

#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "srpc/message.h"

namespace cairn::replica::methods {

inline constexpr size_t kMaxOfferedPages = 64;

struct AuditRequest {
  Le32 group{};
  Le32 shard{};
  Id128 device{};
  Le64 epoch{};  // of the group's entry; both sides must have the same
  Id128 chunk{};
  // An entry that the dropped copy knows to be committed, or zeroes. The error is condition_failed if the group lacks
  // it.
  Le64 index{};
  Le64 term{};
  Le64 any_replica{};  // 1: a follower may respond
  // The entry as of which the offered pages are current, or zeroes.
  Le64 applied{};
  Le64 applied_term{};
};
static_assert(sizeof(AuditRequest) == 88);

struct AuditReply {
  Id128 chunk{};       // the last one that was verified
  Le32 more{};         // 0: this was the end
  Le16 needs_chunk{};  // 1: the map of `chunk` is corrupt; see OfferChunk
  // The rest is set by AuditChunks if `more` is 0.
  Le16 wiped{};    // 1: the device will not open again
  Le64 applied{};  // the last applied entry, or 0
};
static_assert(sizeof(AuditReply) == 32);

struct AuditedPage {
  Le32 page{};
  Le32 crc{};
};
static_assert(sizeof(AuditedPage) == 8);

// Verifies some chunks after `chunk`, and stops at a corrupt one. The reply's data lists its bad pages, as AuditedPage.
struct AuditChunks {
  static constexpr srpc::MethodId kId{0x0561};
  static constexpr std::string_view kName = "audit_chunks";
  using Request = AuditRequest;
  using Reply = AuditReply;
};

// Reads some keys, from the one in the tail on. The reply's tail is where to continue.
struct AuditKeys {
  static constexpr srpc::MethodId kId{0x0562};
  static constexpr std::string_view kName = "audit_keys";
  using Request = AuditRequest;
  using Reply = AuditReply;
};

// Repairs `chunk` durably. The data has whole pages, and the tail an AuditedPage for each.
struct OfferPages {
  static constexpr srpc::MethodId kId{0x0563};
  static constexpr std::string_view kName = "offer_pages";
  using Request = AuditRequest;
  using Reply = AuditReply;
};

// Restores `chunk` durably from the data if its map is corrupt, and then verifies it as AuditChunks does. Without data,
// the reply says whether the chunk is needed. The error is corrupt if the offer is not known to be current.
struct OfferChunk {
  static constexpr srpc::MethodId kId{0x0564};
  static constexpr std::string_view kName = "offer_chunk";
  using Request = AuditRequest;
  using Reply = AuditReply;
};

}  // namespace cairn::replica::methods
