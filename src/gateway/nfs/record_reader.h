// RecordReader: cuts a TCP stream into RPC calls (RFC 5531 section 11).
//
// It peeks first and then takes what it has understood, so a WRITE's data goes from the socket straight into aligned
// memory. Calls that come in several fragments, and other large ones, are rare, and are put together by copying.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>

#include "gateway/nfs/rpc.h"
#include "mem/pool.h"
#include "reactor/stream.h"
#include "reactor/turn.h"

namespace cairn::nfs {

class RecordReader {
 public:
  // A call's head, and how much data follows it.
  struct Next {
    std::string head;  // empty: the client has closed the connection
    uint32_t data_bytes = 0;
  };

  // Until admit(), it takes a unit of `slots` for a call with data or in fragments. It closes the stream if that takes
  // long while others wait.
  RecordReader(Loop& loop, Stream& stream, mem::Pool& pool, Semaphore& slots)
      : loop_(loop), stream_(stream), pool_(pool), slots_(slots) {}
  ~RecordReader() { give_slot(); }

  void admit() {
    admitted_ = true;
    give_slot();
  }

  // Errors: protocol_error, timed_out (within a call), the stream's.
  Task<Result<Next>> next(CancelToken cancel);
  // After each next() that announces data. What follows the data is appended to `head`, unless that has it already.
  Task<Result<mem::BufChain>> data(std::string& head, CancelToken cancel, bool on_heap = false);

 private:
  Task<Result<void>> take_slot(CancelToken cancel);
  void give_slot();
  static void check_slot(void* self);
  // Cuts the next call off what has been seen. None: more has to be seen.
  Result<std::optional<Next>> cut();
  Task<Result<void>> take_seen(CancelToken cancel);
  Task<Result<Next>> join_fragments(CancelToken cancel);
  Task<Result<void>> read_exactly(std::string& into, size_t size, CancelToken cancel);
  std::string_view unread() const { return {buffer_.data() + begin_, seen_ - begin_}; }

  Loop& loop_;
  Stream& stream_;
  mem::Pool& pool_;
  Semaphore& slots_;
  std::optional<Turn> slot_;
  Timer slot_timer_{&check_slot, this};
  bool admitted_ = false;
  // Bytes up to taken_ have left the socket; those up to seen_ are still there. The next call begins at begin_.
  std::array<char, kMaxHeadBytes + 4> buffer_{};
  size_t begin_ = 0;
  size_t taken_ = 0;
  size_t seen_ = 0;
  uint32_t data_bytes_ = 0;
  size_t bytes_behind_data_ = 0;
  std::string joined_data_;
};

}  // namespace cairn::nfs
