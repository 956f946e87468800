// A bundle carries the requests or replies of one round as one message, so that one receive brings all their payloads
// into their own buffers. docs/srpc/wire-format.md has the rules.
//
//   header | padding | the members without bulk data or padding | the bulk data of each, in order
//                      `------------ header.batch ------------'
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <span>
#include <vector>

#include "base/status.h"
#include "mem/buf_chain.h"
#include "srpc/wire.h"

namespace cairn::srpc::stream {

inline constexpr size_t kMaxBundleDescriptors = 16384;
inline constexpr size_t kMaxBundleMembers = 60;
inline constexpr size_t kMaxBundleData = size_t{512} << 10;

// Where a bundle's bulk data starts.
inline size_t bundle_prefix_bytes(const Header& bundle) {
  return std::max(kHeaderBytes + bundle.batch, kWindow << bundle.pad_shift);
}

// The members of a bundle that the reader has not reached yet, and the payload that has arrived for them.
//
// Invariant: next_ <= prepared_ <= members_.size(), and the bulk members in [next_, prepared_) have memory.
class IncomingBundle {
 public:
  struct Member {
    Header header;
    mem::BufChain memory{};  // empty: it has none yet
    size_t received = 0;
  };

  // Errors: protocol_error, too_large, those of decode_header().
  Result<void> open(std::span<const std::byte> descriptors, uint8_t highest_version, size_t max_data);
  bool empty() const { return next_ == members_.size(); }
  Member take();

  // The first member that lacks memory; null: none does.
  const Header* lacks_memory();
  void give_memory(mem::BufChain&& memory);

  // Appends the members' memory to `out` from `used` on. True: that is all the rest of the bundle.
  bool plan(std::span<iovec> out, size_t& used);
  // So many bytes have arrived in what plan() named. Returns how many of them lie behind the bundle.
  size_t advance(size_t bytes);

 private:
  std::vector<Member> members_;
  size_t next_ = 0;
  size_t prepared_ = 0;
};

}  // namespace cairn::srpc::stream
