// WriteErrors: which open descriptors have yet to learn that a buffered change has failed.
//
// As on a local file system, each descriptor that was open at the failure gets it from one fsync, and later ones never
// do. Only the descriptor that made the change also gets it from a write or a close.
#pragma once

#include <cstdint>
#include <map>

#include "file/status.h"

namespace cairn::file {

// The client chooses the handles.
struct Descriptor {
  uint64_t inode = 0;
  uint64_t handle = 0;

  auto operator<=>(const Descriptor&) const = default;
};

class WriteErrors {
 public:
  // The writer of a change that came through no descriptor.
  static constexpr uint64_t kAllHandles = UINT64_MAX;

  void open(Descriptor descriptor) { unsynced_.emplace(descriptor, Status::ok); }
  void close(Descriptor descriptor);
  void record(Descriptor writer, Status status);

  Status take_for_write(Descriptor descriptor);
  Status take_for_sync(Descriptor descriptor);
  // The error stays, because a child process that closes its copy of the descriptor ignores the result.
  Status for_close(Descriptor descriptor) const;
  // What any open writer of the file would get from a close.
  Status of_writers(uint64_t inode) const;
  bool has_failed_writers() const { return !failed_writers_.empty(); }

 private:
  std::map<Descriptor, Status> unsynced_;  // of every open descriptor
  std::map<Descriptor, Status> failed_writers_;
};

}  // namespace cairn::file
