// LateWrites: keeps a delayed write of one block gateway from replacing what its host has since written through
// another. docs/design/volumes.md has the reasons.
//
//   gateway A ── write ──▶ busy, if another gateway has written these pages lately
//   gateway A ── the same write, if its host still waits ──▶ taken, unless another has written them in between
//
// A gateway that has died, or whose host has gone, does not repeat the write. One for each reactor, in memory: a write
// that was sent to an earlier leader or process is refused anyway.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "base/time.h"

namespace cairn::replica {

class LateWrites {
 public:
  // Longer than a gateway's lease lasts after its death, or after its host has abandoned a write. Also longer than two
  // attempts of a write that waits for an overloaded disk can arrive apart. block::LeasedClient asserts both.
  static constexpr Duration kWindow = seconds(25);
  // The window for this long after vouch_for(), whose response and write may both wait in queues.
  static constexpr Duration kLongWindow = seconds(60);
  // How far vouch_for() can look back.
  static constexpr Duration kHistory = seconds(600);
  // For this long after a refusal, other gateways wait for the repetition, which could otherwise starve.
  static constexpr Duration kPriority = milliseconds(250);

  struct Write {
    Id128 client{};
    Id128 chunk{};
    uint32_t offset = 0;
    uint32_t length = 0;
    const void* connection = nullptr;  // only compared
    uint64_t sender = 0;               // of its tag, since the reactors of a gateway share a connection
    bool operator==(const Write&) const = default;
  };

  // For a write that has come as a message. Errors: busy.
  Result<void> admit(const Write& write, Time now);
  // For a function call of this reactor's own client. False: it must send a message.
  bool admit_at_once(const Write& write, Time now);
  // True if no other gateway has written the range in the last `period`.
  bool vouch_for(const Write& write, Duration period, Time now);
  // A group has moved here from a reactor that has seen its earlier writes.
  void note_moved_group(Time now) { complete_since_ = now; }

 private:
  // Who has written something: enough to tell for any client whether another one has.
  struct Writers {
    uint64_t last = 0;
    // In seconds, until when the writes of `last` and of all the others count.
    uint32_t last_until = 0;
    uint32_t others_until = 0;

    void add(uint64_t writer, uint32_t until);
    bool has_other_than(uint64_t writer, uint32_t now) const {
      return now < (writer == last ? others_until : last_until);
    }
  };
  struct Refusal {
    Write write;
    Time at;
  };

  void forget_old(Time now);
  bool follows_another(const Write& write, Duration period, Time now) const;
  bool must_yield(const Write& write, Time now) const;
  void record(const Write& write, Time now);

  // Exact, so that a volume with one gateway never sees a refusal. By the id of the layer's first chunk.
  std::map<Id128, Writers> layers_;
  // By a hash of the chunk and of each 64 KiB in it. A collision costs one needless refusal.
  std::vector<Writers> extents_;
  std::multimap<Id128, Refusal> refusals_;  // by chunk
  Time next_cleanup_{};
  Time long_window_until_{};
  Time complete_since_{INT64_MIN};
};

}  // namespace cairn::replica
