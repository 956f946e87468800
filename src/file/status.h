// The outcomes of file operations, which are POSIX's.
#pragma once

#include <cstdint>
#include <expected>
#include <string_view>

#include "base/status.h"

namespace cairn::file {

// The values travel between nodes and must never be renumbered.
enum class Status : uint8_t {
  ok,
  not_permitted,
  not_found,
  io_error,
  access_denied,
  exists,
  not_directory,
  is_directory,
  invalid,
  file_too_large,
  no_space,
  read_only,
  too_many_links,
  name_too_long,
  not_empty,
  quota_exceeded,
  stale,  // the file, its snapshot or its file system is gone
  unsupported,
  cross_device,
  too_many_open_files,
  no_xattr,
  xattr_too_large,
  locked,
  too_many_locks,
  session_expired,
  changed,          // since the time that the caller named
  unavailable,      // no leader responded in time; a change may still take effect
  exports_changed,  // the gateway must check its client's access again
  share_denied,     // by another open's share reservation
  in_grace,         // the leader doesn't know all share reservations yet
  not_reclaimable,  // the session that held it has expired
  // The rest never leaves this module.
  try_again,
  not_cached,
};
constexpr Status last_value(Status /*unused*/) { return Status::not_cached; }

int errno_of(Status status);
// For an error of the client or the store.
Status status_of(const Error& error);

// TRY and CO_TRY work with it, as with Result.
template <typename T>
class [[nodiscard]] FsResult : public std::expected<T, Status> {
 public:
  using std::expected<T, Status>::expected;
  // NOLINTNEXTLINE(google-explicit-constructor): `return Status::exists` must read like that
  FsResult(Status failure) : std::expected<T, Status>(std::unexpected(failure)) {}

  Status status() const { return this->has_value() ? Status::ok : this->error(); }
};

}  // namespace cairn::file
