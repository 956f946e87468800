// What a failed read of the repository says about the object.
//
// Invariant: only bytes that were received and are wrong (corrupt), and a definite "no such key" (not_found), are
// damage. Any other failure means "not now", however often it repeats and whatever its text is. The S3 client never
// returns corrupt, and jobs/damage.cc records no damage for another code.
#pragma once

#include "base/status.h"

namespace cairn::backup {

// It exists, but has other content.
inline bool is_damaged_object(Errc code) { return code == Errc::corrupt; }
inline bool is_lost_object(Errc code) { return code == Errc::not_found || is_damaged_object(code); }
// For example, it is archived, or its KMS key is disabled.
inline bool is_refused_object(Errc code) { return code == Errc::permission_denied || code == Errc::invalid_argument; }
// The read would fail again.
inline bool prevents_restore(Errc code) {
  return is_lost_object(code) || is_refused_object(code) || code == Errc::unsupported;
}

inline Error wrong_key() {
  return {Errc::permission_denied,
          "wrong key: the backups in this bucket were made with another key; use the key file that was saved when the "
          "remote was first created"};
}

}  // namespace cairn::backup
