#include "gateway/fuse/mount.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "gateway/fuse/handlers.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/fd_watch.h"
#include "reactor/scope.h"

namespace cairn::fuse {
namespace {

constexpr int kRequestsOfRound = 32;
constexpr Duration kWriteBackStallTime = seconds(10);

Result<void> check_mount_point(const std::string& directory) {
  struct stat found{};
  if (::stat(directory.c_str(), &found) != 0) {
    const std::string_view cure = errno == ENOTCONN || errno == ESTALE ? "; unmount the earlier mount with umount" : "";
    return Error(Errc::not_found, fmt::format("can't mount on {}: {}{}", directory, std::strerror(errno), cure));
  }
  if (!S_ISDIR(found.st_mode))
    return Error(Errc::invalid_argument, fmt::format("can't mount on {}: it is not a directory", directory));
  struct stat parent{};
  struct statfs kind{};
  if (::stat((directory + "/..").c_str(), &parent) == 0 && parent.st_dev != found.st_dev &&
      ::statfs(directory.c_str(), &kind) == 0 && kind.f_type == FUSE_SUPER_MAGIC) {
    return Error(Errc::already_exists, fmt::format("{} has a FUSE mount already; unmount that with umount", directory));
  }
  if (::access("/dev/fuse", R_OK | W_OK) == 0) return {};
  return Error(Errc::unsupported, fmt::format("can't use /dev/fuse: {}; run 'modprobe fuse', or give the container "
                                              "that device",
                                              std::strerror(errno)));
}

// It overrides an earlier one.
void append_option(std::string& flags, std::string_view option) {
  flags += ',';
  for (const char letter : option) {
    if (letter == ',' || letter == '\\') flags += '\\';
    flags += letter;
  }
}

}  // namespace

Mount::Mount(Reactor& reactor, mem::Pool& pool, file::FileClient& files)
    : reactor_(reactor), pool_(pool), files_(files) {}

Mount::~Mount() {
  if (session_ != nullptr) ::fuse_session_destroy(session_);
}

Task<Result<void>> Mount::open(file::FileSystem file_system, Options options) {
  CO_TRY(check_mount_point(options.directory));
  std::error_code error;
  const std::string directory = std::filesystem::canonical(options.directory, error);
  if (error) co_return Error(Errc::not_found, fmt::format("can't mount on {}: {}", options.directory, error.message()));
  notifier_ = std::make_unique<Notifier>(reactor_);
  handlers_ = std::make_unique<Handlers>(pool_, files_, *notifier_, file_system.id, options.smb, options.write_back);
  // Only root may let other users in. A file system's name has no character that means something here.
  // Samba tells file systems apart by a weak hash of fsname, under which similar names collide.
  std::string flags = fmt::format("-odefault_permissions,noatime,subtype=cairn,fsname={}{}{}",
                                  options.smb ? file_system.id.to_string() : file_system.config.name,
                                  ::geteuid() == 0 ? ",allow_other" : "", options.read_only ? ",ro" : "");
  if (!options.source.empty()) append_option(flags, "fsname=" + options.source);
  for (const std::string& option : options.kernel_options) append_option(flags, option);
  std::string program = "cairn";
  std::array<char*, 3> words{program.data(), flags.data(), nullptr};
  fuse_args arguments{2, words.data(), 0};
  const fuse_lowlevel_ops operations = Handlers::operations();
  session_ = ::fuse_session_new(&arguments, &operations, sizeof operations, handlers_.get());
  ::fuse_opt_free_args(&arguments);
  if (session_ == nullptr) co_return Error(Errc::io_error, "libfuse refused the mount's options");
  CO_TRY(co_await handlers_->state().begin());
  if (::fuse_session_mount(session_, options.directory.c_str()) != 0) {
    co_await handlers_->state().end();
    co_return Error(Errc::permission_denied, fmt::format("can't mount on {}: run this as root, or install the package "
                                                         "fuse3 and choose a directory that you own",
                                                         options.directory));
  }
  const int device = ::fuse_session_fd(session_);
  ::fcntl(device, F_SETFL, ::fcntl(device, F_GETFL) | O_NONBLOCK);
  fuse_custom_io io{};
  io.read = [](int from, void* buffer, size_t room, void* handlers) {
    const ssize_t bytes = static_cast<Handlers*>(handlers)->state().handshake.read(from, buffer, room);
    if (bytes > 0)
      static_cast<Handlers*>(handlers)->state().cache.background().note_request(buffer, static_cast<size_t>(bytes));
    return bytes;
  };
  io.writev = [](int to, iovec* parts, int count, void* handlers) {
    static_cast<Handlers*>(handlers)->state().cache.background().note_reply(parts[0]);
    return static_cast<Handlers*>(handlers)->state().handshake.writev(to, parts, count);
  };
  const int refused = ::fuse_session_custom_io(session_, &io, device);
  ASSERT(refused == 0);
  notifier_->start(device, directory);
  co_return Result<void>{};
}

Task<void> Mount::serve_requests(fuse_buf& buffer, CancelToken cancel) {
  CancelSource stop;
  const auto end = [](void* source) { static_cast<CancelSource*>(source)->cancel(); };
  const CancelCallback when_asked(cancel, end, &stop);
  const CancelCallback when_ended(handlers_->state().requests.token(), end, &stop);
  if (cancel.cancelled() || handlers_->state().requests.token().cancelled()) stop.cancel();
  cancel = stop;
  FdWatch watch(reactor_, ::fuse_session_fd(session_));
  for (int served = 0; ::fuse_session_exited(session_) == 0 && !cancel.cancelled();) {
    const int received = ::fuse_session_receive_buf(session_, &buffer);
    if (received > 0) {
      ::fuse_session_process_buf(session_, &buffer);
      if (++served % kRequestsOfRound == 0) co_await reactor_.yield();
    } else if (received == -EAGAIN) {
      (void)co_await watch.readable(cancel);
    } else if (received != -EINTR) {
      break;
    }
  }
}

Task<bool> Mount::serve_write_back(fuse_buf& buffer, CancelToken done) {
  const LateWrites& writes = handlers_->state().late_writes;
  const uint64_t failed = writes.failed_page_writes();
  for (bool progresses = true; progresses && !done.cancelled();) {
    const uint64_t stored = writes.stored_page_writes();
    Deadline limit(reactor_, reactor_.now() + kWriteBackStallTime, done);
    co_await serve_requests(buffer, limit.token());
    progresses = writes.stored_page_writes() != stored;
  }
  // An unmounted file system has no mappings, though the kernel may not have released every handle.
  co_return (done.cancelled() || ::fuse_session_exited(session_) != 0) && writes.failed_page_writes() == failed;
}

Task<Result<void>> Mount::serve(CancelToken cancel) {
  fuse_buf buffer{};
  co_await serve_requests(buffer, cancel);
  file::CachingClient& client = handlers_->state().client;
  const uint64_t lost_before = client.lost_changes();
  CancelSource written_back;
  Scope write_back(reactor_);
  bool is_stored = true;
  if (cancel.cancelled()) {
    write_back.spawn(&LateWrites::store_all_pages, &handlers_->state().late_writes, &written_back);
    is_stored = co_await serve_write_back(buffer, written_back);
  }
  notifier_->stop();
  handlers_->state().requests.cancel();
  (void)co_await poll_until(reactor_, {microseconds(100)}, Time::never(), {}, [&] {
    if (!notifier_->is_busy()) return true;
    if (::fuse_session_receive_buf(session_, &buffer) > 0) ::fuse_session_process_buf(session_, &buffer);
    return false;
  });
  std::free(buffer.mem);
  co_await write_back.join();
  // umount has succeeded and nobody would see an error, so the process outlasts an outage unless it gets a signal.
  if (::fuse_session_exited(session_) != 0) co_await client.flush_all(cancel);
  co_await handlers_->state().end();
  ::fuse_session_unmount(session_);
  if (client.lost_changes() != lost_before)
    co_return Error(Errc::io_error,
                    "the mount has ended, but could not store all buffered writes; its log names the inodes");
  if (is_stored) co_return Result<void>{};
  co_return Error(Errc::io_error, "the mount has ended, but could not store all changes of memory-mapped files");
}

}  // namespace cairn::fuse
