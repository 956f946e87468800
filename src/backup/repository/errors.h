// What a failed read of the repository says about the object. All other codes may be an outage, and say nothing.
#pragma once

#include "base/status.h"

namespace cairn::backup {

// It exists, but has other content or keeps failing.
inline bool is_damaged_object(Errc code) { return code == Errc::corrupt || code == Errc::io_error; }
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
inline bool is_wrong_key(const Error& error) { return error.message().ends_with(wrong_key().message()); }

}  // namespace cairn::backup
