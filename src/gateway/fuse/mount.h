// Mount: a FUSE mount of one file system, served on a reactor.
//
// It caches only under leases, so it sees each change of another client at once.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "file/catalog.h"
#include "reactor/reactor.h"

struct fuse_buf;
struct fuse_session;

namespace cairn::fuse {

class Handlers;
class Notifier;

class Mount {
 public:
  struct Options {
    std::string directory;
    std::string source;  // what /proc/mounts shows, by which `mount -a` knows it; default: the file system's name
    std::vector<std::string> kernel_options;  // such as noexec
    bool read_only = false;
    bool smb = false;  // for the node's own Samba; such a mount ends with its lease
    bool write_back = false;
  };

  // All outlive the mount.
  Mount(Reactor& reactor, mem::Pool& pool, file::FileClient& files);
  Mount(const Mount&) = delete;
  Mount& operator=(const Mount&) = delete;
  ~Mount();

  // Errors say what is missing.
  Task<Result<void>> open(file::FileSystem file_system, Options options);
  // After open(): until it is unmounted or the token is cancelled. Then it is unmounted, and its locks are released.
  // It fails if mapped pages could not be stored first.
  Task<Result<void>> serve(CancelToken cancel);

 private:
  Task<void> serve_requests(fuse_buf& buffer, CancelToken cancel);
  // Serves requests until `done` is cancelled, or write-back stalls. False: pages may be lost.
  Task<bool> serve_write_back(fuse_buf& buffer, CancelToken done);

  Reactor& reactor_;
  mem::Pool& pool_;
  file::FileClient& files_;
  std::unique_ptr<Notifier> notifier_;
  std::unique_ptr<Handlers> handlers_;
  fuse_session* session_ = nullptr;
};

}  // namespace cairn::fuse
