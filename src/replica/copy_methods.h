// What a replica asks its group's leader for when it copies the state. docs/srpc.md has the frame around it. Chunks
// are read by replica_read (peer_repair.h). `seen` is an entry of the group's log that some of the copy is as new as: a
// leader that hasn't applied it yet answers busy. Each request names the term in which the caller follows this leader,
// and is refused in any other: a deposed leader may have other entries at `seen`.
//
//   method        request: struct                      reply: struct | tail      | data
//   copy_list     after, since                         CopyListReply             | a ListedFrame for each chunk
//   copy_watch    on or off                            None
//   copy_changes  None                                 more, forgotten           | a batch (kv/batch.h)
//   copy_hold     time, or since when                  index, term   | members
//   copy_keys     digest | begin, end                  count, more   |           | items (kv_frames.h)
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
  uint8_t reserved[7] = {};
};
struct CopyListReply {
  Id128 until;   // all chunks in (after, until] are listed
  Le64 applied;  // the group's log, when the list was begun
  Le64 bytes;    // about, of all that is to be copied, if that was asked for
  Le32 count;
  uint8_t more = 0;
  uint8_t reserved[3] = {};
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

// From now on the leader notes for this caller which keys change. One at a time: busy.
struct CopyWatchRequest {
  Le32 group;
  Le64 term;
  uint8_t on = 0;
  uint8_t reserved[3] = {};
  Le64 seen;
};
struct CopyWatch {
  static constexpr srpc::MethodId kId{0x0512};
  static constexpr std::string_view kName = "copy_watch";
  using Request = CopyWatchRequest;
  using Reply = srpc::None;
};

struct CopyChangesRequest {
  Le32 group;
  Le64 term;
};
struct CopyChangesReply {
  uint8_t more = 0;
  uint8_t forgotten = 0;  // too many changed: the keys are to be copied anew
  uint8_t reserved[2] = {};
};
struct CopyChanges {
  static constexpr srpc::MethodId kId{0x0513};
  static constexpr std::string_view kName = "copy_changes";
  using Request = CopyChangesRequest;
  using Reply = CopyChangesReply;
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

}  // namespace cairn::replica::methods
