// What WRITE and COMMIT have in common in all versions (RFC 1813 section 3.3.7, RFC 8881 section 18.32).
#pragma once

#include <cstdint>

#include "file/protocol.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs {

// For a COMMIT, `unstable` is false. Stable writes report the verifier too, because some clients compare all.
inline file::Stability stability_of(const CallHead& head, bool unstable) {
  if (head.stable_writes_only) return file::Stability::unreported;
  return unstable ? file::Stability::unstable : file::Stability::stable;
}

inline uint32_t committed_level(const file::Reply& reply) { return reply.durability.unstable ? kUnstable : kFileSync; }

inline uint64_t write_verifier(const file::Reply& reply) {
  constexpr uint64_t kWithoutUnstableWrites = 1;
  return reply.durability.verifier != 0 ? reply.durability.verifier : kWithoutUnstableWrites;
}

}  // namespace cairn::nfs
