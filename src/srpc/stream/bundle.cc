#include "srpc/stream/bundle.h"

#include <utility>

#include "base/assert.h"
#include "mem/checksums.h"

namespace cairn::srpc::stream {

Result<void> IncomingBundle::open(std::span<const std::byte> descriptors, uint8_t highest_version, size_t max_data) {
  ASSERT(empty());
  members_.clear();
  next_ = prepared_ = 0;
  size_t bulk = 0;
  while (!descriptors.empty()) {
    if (descriptors.size() < kHeaderBytes) return Error(Errc::protocol_error, "a bundle ends inside a header");
    TRY(const Header header, decode_header(descriptors.first<kHeaderBytes>(), highest_version));
    const bool is_call = header.kind == Kind::request || header.kind == Kind::reply;
    if (!is_call || header.elsewhere || header.names_memory || header.unchecked) {
      return Error(Errc::protocol_error, "a bundle may hold only requests and replies with their data");
    }
    const size_t bytes = header.descriptor_bytes() + (header.is_bulk() ? 0 : header.data_bytes);
    if (bytes > descriptors.size()) return Error(Errc::protocol_error, "a bundle ends inside a message");
    bulk += header.is_bulk() ? header.data_bytes : 0;
    if (header.data_bytes > max_data || bulk > kMaxBundleData || members_.size() == kMaxBundleMembers) {
      return Error(Errc::too_large, "a bundle has too many messages, or too much data");
    }
    members_.push_back({.header = header});
    descriptors = descriptors.subspan(bytes);
  }
  if (bulk == 0) return Error(Errc::protocol_error, "a bundle has no bulk data");
  return {};
}

IncomingBundle::Member IncomingBundle::take() {
  ASSERT(!empty());
  prepared_ = std::max(prepared_, next_ + 1);
  return std::move(members_[next_++]);
}

const Header* IncomingBundle::lacks_memory() {
  while (prepared_ < members_.size() && !members_[prepared_].header.is_bulk()) ++prepared_;
  return prepared_ < members_.size() ? &members_[prepared_].header : nullptr;
}

void IncomingBundle::give_memory(mem::BufChain&& memory) {
  ASSERT(prepared_ < members_.size() && memory.size() == members_[prepared_].header.data_bytes);
  mem::forget_checksums(memory);
  members_[prepared_++].memory = std::move(memory);
}

bool IncomingBundle::plan(std::span<iovec> out, size_t& used) {
  for (size_t at = next_; at < prepared_; ++at) {
    const Member& member = members_[at];
    ASSERT(member.received == 0);  // or the message before it would be complete
    if (used + member.memory.slices().size() > out.size()) return false;
    used += member.memory.to_iovecs(out.subspan(used));
  }
  return lacks_memory() == nullptr;
}

size_t IncomingBundle::advance(size_t bytes) {
  for (size_t at = next_; at < prepared_ && bytes > 0; ++at) {
    members_[at].received = std::min(bytes, members_[at].memory.size());
    bytes -= members_[at].received;
  }
  return bytes;
}

}  // namespace cairn::srpc::stream
