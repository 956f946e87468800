// WriteBuffer: changes of open files that a client has acknowledged under write leases, and not sent yet.
//
// Invariants:
// - A file's writes take effect in their order wherever that shows, and its attribute changes follow them.
// - A file grows only over bytes that are stored, so a crash leaves no hole in what was written in sequence.
// - A refused write takes no other change with it, except the writes with which its descriptor went on growing the
// file.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "file/cache/write_errors.h"
#include "file/protocol.h"
#include "reactor/scope.h"

namespace cairn::file {

class WriteBuffer {
 public:
  // It must be possible to send this much within kRecallTime.
  static constexpr size_t kMaxBytes = size_t{32} << 20;
  static constexpr size_t kMaxExtentsOfFile = 256;
  static constexpr Duration kMaxAge = seconds(5);
  // A program waits as long for the buffer as for a write that is not buffered. The buffer itself has no timeout.
  static constexpr Duration kMaxWait = seconds(600);

  struct Write {
    uint64_t handle = 0;
    size_t bytes = 0;
  };
  struct Extent {
    uint64_t offset = 0;
    std::string data;
    bool appends = false;
    bool grows_file = false;
    std::vector<Write> writes{};  // that were merged into it

    uint64_t end() const { return offset + data.size(); }
  };
  // Sends the extent, or without one the request's operation.
  using Send = std::function<Task<Reply>(Request request, const Extent* extent, CancelToken cancel)>;

  WriteBuffer(Loop& loop, const WallClock& wall_clock, Send send);

  // False: the change has to be written through, after flush(). `stored`: the file's attributes at the leader.
  // Without an offset it appends.
  bool add_write(const Request& request, uint64_t handle, Attributes stored, std::optional<uint64_t> offset,
                 std::string_view data);
  bool add_changes(uint64_t inode, const AttributeChanges& changes);
  // A file has one buffered xattr at most.
  bool add_xattr(const Request& request, Attributes stored);
  const op::SetXattr* find_xattr(uint64_t inode) const;
  Task<void> await_room(uint64_t inode, CancelToken cancel);
  // Adds what the leader didn't have when it gave these attributes.
  void apply_to(uint64_t inode, Attributes& attributes) const;
  std::vector<uint64_t> dirty_inodes() const;
  bool is_dirty(uint64_t inode) const { return dirty_.contains(inode); }
  bool is_empty() const { return dirty_.empty(); }
  size_t bytes() const { return bytes_; }
  uint64_t lost_changes() const { return lost_changes_; }

  // False: cancelled.
  Task<bool> flush(uint64_t inode, CancelToken cancel);
  void start_flushing_all();
  Task<bool> flush_all(CancelToken cancel);
  WriteErrors& errors() { return errors_; }
  // Every second or so.
  void tick();
  // Discards what is left.
  Task<void> close() { return senders_.close(); }

 private:
  struct FailedGrowth {
    uint64_t end = 0;
    Status status = Status::ok;
  };
  struct File {
    File(Loop& loop, Request its_request) : request(std::move(its_request)), since(loop.now()), clean(loop) {}

    Request request;
    Time since;
    std::deque<Extent> extents;  // that are not in flight
    std::optional<AttributeChanges> changes;
    std::optional<op::SetXattr> xattr;
    uint64_t size = 0;
    int64_t mtime = 0;
    int64_t ctime = 0;
    bool is_sending = false;
    bool is_closed = false;  // to more changes, so that a flush ends
    Event clean;
    uint64_t last_handle = WriteErrors::kAllHandles;  // gets the error of the attribute changes
    Status last_failure = Status::ok;
    std::map<uint64_t, FailedGrowth> failed_growth;  // by handle
    std::map<uint64_t, Status> refused_units;        // for which there was no space, by index
  };
  // For replies that a flush has overtaken.
  struct Flushed {
    Attributes attributes;
    Time until;
  };

  void start_sending(const std::shared_ptr<File>& file);
  Task<void> send_file(std::shared_ptr<File> file);
  Task<void> send_xattr(File* file);
  // These three raise `ctime` to that of the change.
  Task<void> send_extent(File* file, Extent extent, int64_t* ctime);
  Task<void> send_attributes(File* file, int64_t* ctime);
  Task<Status> send_one(Request request, const Extent* extent, int64_t* ctime);
  // The error that the extent gets without being sent, after earlier ones have failed.
  static Status implied_failure(const File& file, const Extent& extent);
  void note_failure(File& file, uint64_t handle, Status status);
  static std::vector<Extent> take_independent(File& file);

  Loop& loop_;
  const WallClock& wall_clock_;
  Send send_;
  std::map<uint64_t, std::shared_ptr<File>> dirty_;
  std::map<uint64_t, Flushed> flushed_;
  WriteErrors errors_;
  size_t bytes_ = 0;
  uint64_t lost_changes_ = 0;
  Event progress_;
  Scope senders_;
};

}  // namespace cairn::file
