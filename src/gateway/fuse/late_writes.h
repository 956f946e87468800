// LateWrites: orders a file's new name or time after the writes that reach the leader later than the program made them.
//
// A new name publishes a file. So its mapped pages are stored first, and a file that has lost a write replaces no
// other, even after its writer has ended. CachingClient flushes the writes that it has buffered itself.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "file/cache/caching_client.h"
#include "gateway/fuse/page_cache.h"
#include "reactor/cancel.h"

namespace cairn::fuse {

class LateWrites {
 public:
  LateWrites(file::CachingClient& client, PageCache& pages) : client_(client), pages_(pages) {}

  // `is_mappable`: it allows a shared, writable mapping. The kernel doesn't say whether there is one.
  void open(file::Descriptor descriptor, bool is_mappable);
  // Waits for the buffered writes of a program that was killed or timed out in close(), because they may still fail.
  Task<void> close(file::Descriptor descriptor, CancelToken cancel);
  void note_page_write(uint64_t inode, file::Status status);
  uint64_t stored_page_writes() const { return stored_page_writes_; }
  uint64_t failed_page_writes() const { return failed_page_writes_; }
  // The file has been emptied, or the kernel has evicted it.
  void forget_loss(uint64_t inode) { losses_.erase(inode); }

  // The request must not be sent if this fails. Not for a truncation, during which the kernel holds back write-back.
  Task<file::Status> prepare(const file::Request& request, client::CallContext call);
  // Writes back the mapped pages of all files, and then cancels `done`.
  Task<void> store_all_pages(CancelSource* done);

 private:
  struct Loss {
    file::Status status = file::Status::ok;
    // The file's mtime at the first refused rename. Whoever changes the file after that knows of the loss.
    std::optional<int64_t> reported_mtime;
  };

  void note_loss(uint64_t inode, file::Status status) { losses_[inode] = {status, std::nullopt}; }
  Task<file::Status> store_pages(uint64_t inode, CancelToken cancel);
  Task<file::Status> prepare_move(file::Request source, file::Request target, client::CallContext call);
  Task<file::Status> report_loss(file::Request get_attributes, client::CallContext call);

  file::CachingClient& client_;
  PageCache& pages_;
  std::set<file::Descriptor> mappable_;
  std::map<uint64_t, Loss> losses_;  // by inode
  uint64_t stored_page_writes_ = 0;
  uint64_t failed_page_writes_ = 0;
};

}  // namespace cairn::fuse
