// What a replica asks its group's leader for when it copies the state. docs/srpc/wire-format.md has the frame around
// it. Chunks are read by replica_read (peer_repair.h). `seen` is an entry of the group's log that some of the copy is
// as new as: a leader that hasn't applied it yet answers busy. Each request names the term in which the caller follows
// this leader, and is refused in any other: a deposed leader may have other entries at `seen`.
//
//   method        request: struct                      reply: struct | tail      | data
//   copy_list     after, since                         CopyListReply             | a ListedFrame for each chunk
//   copy_changes  after, upto                          CopyChangesReply          | changes (change_frames.h)
//   copy_values   count | | keys (kv_frames.h)         None                      | a batch (kv/batch.h) of the first
//   ones copy_done     -                                    None copy_hold     time, or since when index, term   |
//   members copy_keys     digest | begin, end                  count, more   |           | items (kv_frames.h)
#pragma once

#include <array>
#include <cstddef>
#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "srpc/message.h"

namespace cairn::replica::methods {

struct CopyListRequest {
  Le32 group;
  Le64 term;
  Id128 after;
  Le64 since;  // of the group's log
  Le64 seen;
  uint8_t count_bytes = 0;
  uint8_t only_changes = 0;  // count what copy_changes would bring, if the leader knows that
  uint8_t reserved[6] = {};
};
struct CopyListReply {
  Id128 until;   // all chunks in (after, until] are listed
  Le64 applied;  // the group's log, when the list was begun
  Le64 bytes;    // about, of all that is to be copied, if that was asked for
  Le32 count;
  uint8_t more = 0;
  uint8_t same_keys = 0;  // no key has changed after `since`
  uint8_t reserved[2] = {};
};
struct ListedFrame {
  Id128 chunk;
  Le32 size;
  uint8_t changed = 0;  // after `since`
  uint8_t reserved[3] = {};
  Le32 parent;  // Group::find_parent
};
static_assert(sizeof(ListedFrame) == 28);
struct CopyList {
  static constexpr srpc::MethodId kId{0x0511};
  static constexpr std::string_view kName = "copy_list";
  using Request = CopyListRequest;
  using Reply = CopyListReply;
};

// What the entries behind `after` changed, as far as fits one batch.
struct CopyChangesRequest {
  Le32 group;
  Le64 term;
  Le64 seen;
  Le64 after;
  Le64 upto;             // 0: what is applied
  uint8_t throttle = 0;  // the caller doesn't gain on the writes: until its next call, admit half as many as it gets
  uint8_t scanning = 0;  // the caller needn't come to the end, only not fall far behind
  uint8_t reserved[6] = {};
};
struct CopyChangesReply {
  Le64 applied;
  Le64 until;            // the last entry of this batch
  uint8_t known = 0;     // 0: the leader's record doesn't reach back to `after`
  uint8_t near_end = 0;  // this batch is small and reaches the end; or leaves little, to a caller that is scanning
  uint8_t reserved[6] = {};
};
struct CopyChanges {
  static constexpr srpc::MethodId kId{0x0513};
  static constexpr std::string_view kName = "copy_changes";
  using Request = CopyChangesRequest;
  using Reply = CopyChangesReply;
};

struct CopyValuesRequest {
  Le32 group;
  Le64 term;
  Le64 seen;
  Le32 count;
};
struct CopyValues {
  static constexpr srpc::MethodId kId{0x0516};
  static constexpr std::string_view kName = "copy_values";
  using Request = CopyValuesRequest;
  using Reply = srpc::None;
};

// The caller takes entries again.
struct CopyDoneRequest {
  Le32 group;
  Le64 term;
};
struct CopyDone {
  static constexpr srpc::MethodId kId{0x0517};
  static constexpr std::string_view kName = "copy_done";
  using Request = CopyDoneRequest;
  using Reply = srpc::None;
};

// No chunk is cloned for this time, at most; 0: they may be again. Clones are the one kind of entry that can't be
// applied to a state which is newer than itself.
struct CopyHoldRequest {
  Le32 group;
  Le64 term;
  Le32 milliseconds;
  Le64 since;  // with 0: what the first answer said
  Le64 seen;
};
struct CopyHoldReply {
  Le64 index;  // applied; all clones before it are made
  Le64 term;
  uint8_t held = 0;  // none was made since `since`
  uint8_t reserved[7] = {};
};
struct CopyHold {
  static constexpr srpc::MethodId kId{0x0514};
  static constexpr std::string_view kName = "copy_hold";
  using Request = CopyHoldRequest;
  using Reply = CopyHoldReply;
};

// Keys with their values from `begin` on, to `end` or as many as fit, unless the caller has the same there: then its
// digest (of the items as they would stand in the data) says so, and nothing has to be sent.
struct CopyKeysRequest {
  Le32 group;
  Le64 term;
  Le64 seen;
  Le16 begin_bytes;  // of the tail; the rest is the end, exclusive
  Le16 reserved;
  std::array<std::byte, 32> digest{};  // SHA-256
};
struct CopyKeysReply {
  Le64 applied;
  Le32 count;
  uint8_t more = 0;
  uint8_t same = 0;
  uint8_t reserved[2] = {};
};
inline constexpr size_t kPageOfKeyBytes = 256 << 10;
struct CopyKeys {
  static constexpr srpc::MethodId kId{0x0515};
  static constexpr std::string_view kName = "copy_keys";
  using Request = CopyKeysRequest;
  using Reply = CopyKeysReply;
};

// The same two, after an operator has given up the keys that the leader can't read. The first omits such keys. The
// second ends before one, or fails with corrupt if that is the first.
struct SalvageKeys : CopyKeys {
  static constexpr srpc::MethodId kId{0x0518};
  static constexpr std::string_view kName = "salvage_keys";
};
struct SalvageValues : CopyValues {
  static constexpr srpc::MethodId kId{0x0519};
  static constexpr std::string_view kName = "salvage_values";
};

// The request's data has `count` chunk ids, and the response's data has a VersionFrame for
// each version of them that the leader has.
struct CopyVersionsRequest {
  Le32 group;
  Le64 term;
  Le64 seen;
  Le64 since;
  Le32 count;
};
struct CopyVersionsReply {
  Le32 last_hash;  // splits have given the chunks above it to other groups
  Le32 omitted;    // this many of the last chunks did not fit, and need another call
};
struct VersionFrame {
  Id128 chunk;
  Le64 last_change;  // comparable only with other responses of this replica
  Le32 size;
  uint8_t changed = 0;    // after `since`
  uint8_t requested = 0;  // it is the chunk that was asked about, and not another version of it
  Le16 reserved;
};
static_assert(sizeof(VersionFrame) == 32);
struct CopyVersions {
  static constexpr srpc::MethodId kId{0x0523};
  static constexpr std::string_view kName = "copy_versions";
  using Request = CopyVersionsRequest;
  using Reply = CopyVersionsReply;
};

// The leader reads the chunk from its device, and durably repairs its corrupt pages.
struct CopyVerifyRequest {
  Le32 group;
  Id128 chunk;
  Le64 seen;
  Le64 term;
  Le32 written_back;  // see engine::Verification; 0: the leader may make a checkpoint first
};
struct CopyVerifyReply {
  Le32 written_back;
};
struct CopyVerify {
  static constexpr srpc::MethodId kId{0x0524};
  static constexpr std::string_view kName = "copy_verify";
  using Request = CopyVerifyRequest;
  using Reply = CopyVerifyReply;
};

}  // namespace cairn::replica::methods
