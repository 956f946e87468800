#include "gateway/nfs/nlm/wire.h"

#include <utility>

#include "base/assert.h"

namespace cairn::nfs::nlm {
namespace {

constexpr uint32_t kMaxObjectBytes = 1024;
// The protocol allows 1,024, but no host name is longer, and it becomes part of a key.
constexpr uint32_t kMaxHostNameBytes = 255;

}  // namespace

Code code_of(file::Status status) {
  switch (status) {
    case file::Status::ok:
      return Code::granted;
    case file::Status::locked:
      return Code::denied;
    case file::Status::too_many_locks:
    case file::Status::no_space:
    case file::Status::unsupported:
      return Code::no_locks;
    case file::Status::read_only:
      return Code::read_only;
    case file::Status::stale:
      return Code::stale_handle;
    case file::Status::file_too_large:
      return Code::too_big;
    default:
      return Code::failed;
  }
}

std::optional<file::Lock> Arguments::lock() const {
  using Kind = file::Lock::Kind;
  if (length != 0 && length - 1 > UINT64_MAX - offset) return std::nullopt;
  const Kind kind = exclusive ? Kind::exclusive : Kind::shared;
  return file::Lock{.kind = action == kUnlock ? Kind::none : kind,
                    .first = offset,
                    .last = length == 0 ? UINT64_MAX : offset + (length - 1),
                    .pid = pid};
}

bool has_lock_arguments(uint32_t procedure) {
  return procedure == kUnmonitoredLock ||
         (procedure >= kTest && procedure <= kUnlock + kMessageForm && procedure != kGranted);
}

std::optional<Arguments> read_arguments(uint32_t procedure, std::string_view bytes) {
  ASSERT(has_lock_arguments(procedure));
  const bool is_monitored = procedure != kUnmonitoredLock;
  Arguments read{.action = is_monitored ? static_cast<Procedure>(procedure % kMessageForm) : kLock,
                 .is_message = is_monitored && procedure > kGranted};
  XdrReader reader(bytes);
  read.cookie = reader.opaque(kMaxObjectBytes);
  if (read.action == kLock || read.action == kCancel) read.blocks = reader.flag() && is_monitored;
  if (read.action != kUnlock) read.exclusive = reader.flag();
  read.host_name = reader.opaque(kMaxHostNameBytes);
  read.handle = reader.opaque(kMaxObjectBytes);
  read.owner = reader.opaque(kMaxObjectBytes);
  read.pid = reader.u32();
  read.offset = reader.u64();
  read.length = reader.u64();
  if (read.action == kLock) {
    (void)reader.flag();  // Locks outlive gateways, so a reclaim asks for what its owner has, like any repetition.
    const uint32_t state = reader.u32();
    if (is_monitored) read.state = state;
  }
  if (!reader.ok()) return std::nullopt;
  return read;
}

std::optional<Pair> read_pair(std::string_view bytes) {
  XdrReader reader(bytes);
  Pair pair{std::string(reader.opaque(kMaxObjectBytes)), reader.u32()};
  if (!reader.ok()) return std::nullopt;
  return pair;
}

std::string encode_result(const Arguments& arguments, const Verdict& verdict) {
  XdrWriter out;
  out.opaque(arguments.cookie).u32(std::to_underlying(verdict.code));
  if (arguments.action == kTest && verdict.code == Code::denied) {
    const file::Lock& held = verdict.conflict;
    // Only a hash of its owner is known. A FUSE mount's lock to the end stops at the largest offset.
    out.flag(held.kind == file::Lock::Kind::exclusive).u32(held.pid).opaque({});
    out.u64(held.first).u64(held.last >= file::kMaxFileBytes ? 0 : held.last - held.first + 1);
  }
  return out.take();
}

std::string encode_grant(const Arguments& arguments, std::string_view cookie) {
  XdrWriter out;
  out.opaque(cookie).flag(arguments.exclusive).opaque(arguments.host_name).opaque(arguments.handle);
  return out.opaque(arguments.owner).u32(arguments.pid).u64(arguments.offset).u64(arguments.length).take();
}

}  // namespace cairn::nfs::nlm
