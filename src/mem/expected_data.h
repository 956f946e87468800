// ExpectedData: memory for data that hasn't come yet.
//
// Protocols send a header and its data. The header says where the data belongs, so each message takes a system call of
// its own. But who has sent several with equally much data is likely to go on with it. So while data are being
// received, and as long as the next message may come at any moment, memory for that one and more stands ready, and one
// call brings them all to where they belong:
//
//    │ data │ between │ data │ between │ data │ ...     between: what ends one message, and the next header
//     its own   the reader's, then here   Bufs
//
// A right guess copies nothing. After a wrong one all that was received behind it is moved to the reader, payload
// counted; so guesses go only a quarter as far as the messages before were alike. Nothing stands ready while a
// connection is quiet: pages that nobody can reclaim would keep large blocks from ever being whole again.
//
//   per message   learn(), then take() if the data belongs in a Buf
//   before more   drain() to the reader's own bytes until nothing is here; prepare() or release(); plan(), receive,
//                 received()
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <optional>
#include <span>

#include "base/metrics.h"
#include "mem/buf.h"

namespace cairn::mem {

class Pool;

class ExpectedData {
 public:
  static constexpr size_t kMostMessages = 16;
  // Of the data of one. For more, a system call doesn't matter.
  static constexpr size_t kMostBytes = 8192;
  static constexpr size_t kMostBetween = 128;
  // Entries that plan() may fill.
  static constexpr size_t kMostEntries = 2 * kMostMessages - 1;

  // `copied`: the pool's counter.
  explicit ExpectedData(Counter& copied) : copied_(copied) {}

  // A message has begun that has `bytes` of data (0: none), and `between` will lie behind them, up to its successor's
  // data.
  void learn(size_t bytes, size_t between);

  // The data of the message that has begun, if they were expected: all of its memory, of which the first `received`
  // bytes are there.
  struct Data {
    Buf memory;
    size_t received = 0;
  };
  std::optional<Data> take(size_t bytes);

  // What was received here, wasn't taken and comes next: what is between two messages, or, when the data weren't taken,
  // all that there is.
  size_t next_run() const;
  // Moves it to the reader; to.size() == next_run().
  void drain(std::span<std::byte> to);

  // With nothing left here: gets memory for what is likely to come next, as far as there is any to spare.
  void prepare(Pool& pool);
  void release() { keep(0); }
  // Where it goes, if the bytes before it end with a header. Returns the number of entries.
  size_t plan(std::span<iovec> out);
  void received(size_t bytes);

 private:
  struct Message {
    Buf data;
    std::array<std::byte, kMostBetween> between;
  };

  Message& at(size_t i) { return messages_[(first_ + i) % kMostMessages]; }
  size_t whole() const { return bytes_ + between_; }
  void drop_first();
  void keep(size_t messages);

  Counter& copied_;

  // What the last messages were like, and how many in a row.
  size_t learnt_bytes_ = 0;
  size_t learnt_between_ = 0;
  size_t in_a_row_ = 0;

  // What is expected: `count_` messages from `first_` on.
  size_t bytes_ = 0;
  size_t between_ = 0;
  size_t usual_ = 1;  // how many come at once, and room for more
  size_t first_ = 0;
  size_t count_ = 0;
  size_t position_ = 0;  // in the first of them
  size_t received_ = 0;  // from there on
  std::array<Message, kMostMessages> messages_;
};

}  // namespace cairn::mem
