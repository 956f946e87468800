// Which errors end a request, and which make it wait.
#pragma once

#include "file/leases/messages.h"
#include "file/status.h"

namespace cairn::file {

// A flush has the only copy of writes that have succeeded, so it also waits for what an operator has to repair.
// That excludes io_error, which a bad sector without a good copy causes at every attempt.
inline Status request_status(const LeaseClaim& claim, const Error& error) {
  switch (error.code()) {
    case Errc::device_fenced:
    case Errc::condition_failed:
    case Errc::permission_denied:
    case Errc::unauthenticated:
    case Errc::protocol_error:
    case Errc::unknown:
      return claim.flushes ? Status::unavailable : status_of(error);
    default:
      return status_of(error);
  }
}

// With a client key: the leader that named the chunk has changed, or did so too long ago (chunk_grants.h).
constexpr bool is_lost_grant(Errc code) { return code == Errc::permission_denied; }

inline Status chunk_status(const LeaseClaim& claim, const Error& error) {
  return is_lost_grant(error.code()) ? Status::unavailable : request_status(claim, error);
}

}  // namespace cairn::file
