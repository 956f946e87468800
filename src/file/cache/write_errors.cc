#include "file/cache/write_errors.h"

#include <utility>

namespace cairn::file {

void WriteErrors::close(Descriptor descriptor) {
  unsynced_.erase(descriptor);
  failed_writers_.erase(descriptor);
}

void WriteErrors::record(Descriptor writer, Status status) {
  for (auto at = unsynced_.lower_bound({writer.inode}); at != unsynced_.end() && at->first.inode == writer.inode;
       ++at) {
    at->second = status;
    if (writer.handle == kAllHandles || at->first == writer) failed_writers_[at->first] = status;
  }
}

Status WriteErrors::take_for_write(Descriptor descriptor) {
  const auto failed = failed_writers_.extract(descriptor);
  return failed.empty() ? Status::ok : failed.mapped();
}

Status WriteErrors::take_for_sync(Descriptor descriptor) {
  failed_writers_.erase(descriptor);
  const auto found = unsynced_.find(descriptor);
  return found == unsynced_.end() ? Status::ok : std::exchange(found->second, Status::ok);
}

Status WriteErrors::for_close(Descriptor descriptor) const {
  const auto found = failed_writers_.find(descriptor);
  return found == failed_writers_.end() ? Status::ok : found->second;
}

Status WriteErrors::of_writers(uint64_t inode) const {
  const auto first = failed_writers_.lower_bound({inode});
  return first != failed_writers_.end() && first->first.inode == inode ? first->second : Status::ok;
}

}  // namespace cairn::file
