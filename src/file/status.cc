#include "file/status.h"

#include <cerrno>

namespace cairn::file {

int errno_of(Status status) {
  switch (status) {
    case Status::ok:
      return 0;
    case Status::not_permitted:
      return EPERM;
    case Status::not_found:
      return ENOENT;
    case Status::access_denied:
      return EACCES;
    case Status::exists:
      return EEXIST;
    case Status::not_directory:
      return ENOTDIR;
    case Status::is_directory:
      return EISDIR;
    case Status::invalid:
      return EINVAL;
    case Status::file_too_large:
      return EFBIG;
    case Status::no_space:
      return ENOSPC;
    case Status::read_only:
      return EROFS;
    case Status::too_many_links:
      return EMLINK;
    case Status::name_too_long:
      return ENAMETOOLONG;
    case Status::not_empty:
      return ENOTEMPTY;
    case Status::quota_exceeded:
      return EDQUOT;
    case Status::stale:
      return ESTALE;
    case Status::unsupported:
      return EOPNOTSUPP;
    case Status::cross_device:
      return EXDEV;
    case Status::no_xattr:
      return ENODATA;
    case Status::xattr_too_large:
      return E2BIG;
    case Status::too_many_open_files:
      return ENFILE;
    case Status::share_denied:
      return EACCES;
    case Status::in_grace:
    case Status::locked:
      return EAGAIN;
    case Status::too_many_locks:
      return ENOLCK;
    case Status::io_error:
    case Status::session_expired:
    case Status::not_reclaimable:
    case Status::changed:
    case Status::unavailable:
    case Status::exports_changed:
    case Status::try_again:
    case Status::not_cached:
      break;
  }
  return EIO;
}

Status status_of(const Error& error) {
  switch (error.code()) {
    case Errc::no_space:
      return Status::no_space;
    case Errc::busy:
    case Errc::timed_out:
    case Errc::cancelled:
    case Errc::closed:
    case Errc::unavailable:
    case Errc::stale_epoch:
      return Status::unavailable;
    default:
      return Status::io_error;
  }
}

}  // namespace cairn::file
