// WriteBuffer: changes of open files that a client has acknowledged under write leases, and not sent yet.
//
// Invariants:
// - A file's writes take effect in their order wherever that shows, and its attribute changes follow them.
// - A file grows only over bytes that are stored, so a crash leaves no hole in what was written in sequence.
// - After an error the file's other changes are discarded, and the error stays until clear_error().
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "file/protocol.h"
#include "reactor/scope.h"

namespace cairn::file {

class WriteBuffer {
 public:
  // It must be possible to send this much within kRecallTime.
  static constexpr size_t kMaxBytes = size_t{32} << 20;
  static constexpr size_t kMaxExtentsOfFile = 256;
  static constexpr Duration kMaxAge = seconds(5);

  struct Extent {
    uint64_t offset = 0;
    std::string data;
    bool appends = false;
    bool grows_file = false;

    uint64_t end() const { return offset + data.size(); }
  };
  // Sends the extent, or without one the request's operation.
  using Send = std::function<Task<Reply>(Request request, const Extent* extent, CancelToken cancel)>;

  WriteBuffer(Loop& loop, const WallClock& wall_clock, Send send);

  // False: the change has to be written through, after flush(). `stored`: the file's attributes at the leader.
  // Without an offset it appends.
  bool add_write(const Request& request, Attributes stored, std::optional<uint64_t> offset, std::string_view data);
  bool add_changes(uint64_t inode, const AttributeChanges& changes);
  Task<void> await_room(uint64_t inode, CancelToken cancel);
  // Adds what the leader didn't have when it gave these attributes.
  void apply_to(uint64_t inode, Attributes& attributes) const;
  bool is_dirty(uint64_t inode) const { return dirty_.contains(inode); }

  // False: cancelled.
  Task<bool> flush(uint64_t inode, CancelToken cancel);
  void start_flushing_all();
  Task<bool> flush_all(CancelToken cancel);
  Status error_of(uint64_t inode) const { return errors_.contains(inode) ? errors_.at(inode) : Status::ok; }
  void clear_error(uint64_t inode) { errors_.erase(inode); }
  // Every second or so.
  void tick();
  // Discards what is left.
  Task<void> close() { return senders_.close(); }

 private:
  struct File {
    File(Loop& loop, Request its_request) : request(std::move(its_request)), since(loop.now()), clean(loop) {}

    Request request;
    Time since;
    std::deque<Extent> extents;  // that are not in flight
    std::optional<AttributeChanges> changes;
    uint64_t size = 0;
    int64_t mtime = 0;
    int64_t ctime = 0;
    bool is_sending = false;
    bool is_closed = false;  // to more changes, so that a flush ends
    Event clean;
  };
  // For replies that a flush has overtaken.
  struct Flushed {
    Attributes attributes;
    Time until;
  };

  void start_sending(const std::shared_ptr<File>& file);
  Task<void> send_file(std::shared_ptr<File> file);
  // Raises `ctime` to that of the change.
  Task<void> send_one(Request request, std::optional<Extent> extent, int64_t* ctime);
  static std::vector<Extent> take_independent(File& file);

  Loop& loop_;
  const WallClock& wall_clock_;
  Send send_;
  std::map<uint64_t, std::shared_ptr<File>> dirty_;
  std::map<uint64_t, Flushed> flushed_;
  std::map<uint64_t, Status> errors_;
  size_t bytes_ = 0;
  Event progress_;
  Scope senders_;
};

}  // namespace cairn::file
