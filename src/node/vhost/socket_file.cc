#include "node/vhost/socket_file.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <grp.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include "base/printable.h"
#include "base/sha256.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

constexpr size_t kMaxSocketPathBytes = sizeof(sockaddr_un::sun_path) - 1;

struct LockedVolume {
  static constexpr off_t kOffset = 8;

  Id128 volume{};
  Id128 identity{};
  Sha256 name{};
};
static_assert(sizeof(LockedVolume) == 64);

// `call` is bind or connect. An empty result leaves the cause in errno.
Fd open_unix_socket(const std::string& path, int (*call)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  path.copy(address.sun_path, kMaxSocketPathBytes);
  Fd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket && call(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) socket.reset();
  return socket;
}

}  // namespace

void SocketFile::withdraw() {
  if (listener_ && !is_withdrawn_) ::unlink(path_.c_str());
  is_withdrawn_ = true;
}

Result<void> SocketFile::claim(const std::string& path, const std::string& group) {
  std::error_code ignored;
  path_ = std::filesystem::absolute(path, ignored);
  // Neither XML nor a line for a shell could hold the others.
  if (path_.empty() || path_.size() > kMaxSocketPathBytes || printable(path_) != path_) {
    return Error(Errc::invalid_argument,
                 fmt::format("--socket: the absolute path must be printable UTF-8 of at most {} bytes, and is '{}'",
                             kMaxSocketPathBytes, path_));
  }
  if (!group.empty()) {
    const ::group* found = ::getgrnam(group.c_str());
    if (found == nullptr) {
      return Error(Errc::invalid_argument, fmt::format("--group: there is no group '{}'; see 'getent group'", group));
    }
    group_ = found->gr_gid;
  }
  struct stat file{};
  if (::lstat(path_.c_str(), &file) == 0 && !S_ISSOCK(file.st_mode)) {
    return Error(Errc::already_exists, path_ + " exists and is not a socket: choose another --socket");
  }
  lock_ = Fd(::open((path_ + ".lock").c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!lock_) {
    return Error(Errc::io_error, fmt::format("can't create {}.lock: {}; --socket must be in a writable directory",
                                             path_, std::strerror(errno)));
  }
  if (::flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return remove_stale_socket();
  if (errno != EWOULDBLOCK) return error_from_errno(errno, "locking " + path_ + ".lock");
  return Error(Errc::already_exists, "another daemon serves " + path_ + ": stop it, or choose another --socket");
}

Result<void> SocketFile::remove_stale_socket() const {
  if (open_unix_socket(path_, &::connect) || errno == EAGAIN || errno == EPROTOTYPE) {
    return Error(Errc::already_exists, "another program listens on " + path_ + ": stop it, or choose another --socket");
  }
  if (errno == ENOENT || (errno == ECONNREFUSED && ::unlink(path_.c_str()) == 0)) return {};
  return error_from_errno(errno, "replacing " + path_);
}

// Host names and paths would not do: cloned machines and containers share them.
Result<Id128> SocketFile::identity(Id128 volume) const {
  TRY(const std::string boot, read_small_file("/proc/sys/kernel/random/boot_id"));
  struct stat file{};
  if (::fstat(lock_.get(), &file) != 0) return error_from_errno(errno, "examining " + path_ + ".lock");
  const Sha256 digest = sha256(fmt::format("{} {} {} {}", boot, file.st_dev, file.st_ino, volume.to_string()));
  Id128 id;
  std::memcpy(id.bytes.data(), digest.data(), id.bytes.size());
  return id;
}

std::optional<Id128> SocketFile::last_volume(const std::string& name) const {
  LockedVolume last;
  if (::pread(lock_.get(), &last, sizeof last, LockedVolume::kOffset) != sizeof last) return std::nullopt;
  const Result<Id128> own = identity(last.volume);
  return own && *own == last.identity && last.name == sha256(name) ? std::optional(last.volume) : std::nullopt;
}

Result<void> SocketFile::store_volume(const std::string& name, Id128 volume) const {
  TRY(const Id128 own, identity(volume));
  const LockedVolume next{volume, own, sha256(name)};
  if (::pwrite(lock_.get(), &next, sizeof next, LockedVolume::kOffset) == sizeof next) return {};
  return error_from_errno(errno, "writing " + path_ + ".lock");
}

Result<int> SocketFile::listen() {
  // Not chmod, which would follow a link that has taken the socket's place. Nobody can connect before listen().
  const mode_t mask = ::umask(group_ ? 0117 : 0177);
  listener_ = open_unix_socket(path_, &::bind);
  ::umask(mask);
  if (!listener_) return error_from_errno(errno, "creating " + path_);
  if (group_ && ::lchown(path_.c_str(), static_cast<uid_t>(-1), *group_) != 0) {
    return error_from_errno(errno, "--group must be one of this user's groups");
  }
  if (::listen(listener_.get(), SOMAXCONN) != 0) return error_from_errno(errno, "listening on " + path_);
  return listener_.get();
}

}  // namespace cairn::node
