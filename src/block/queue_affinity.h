// QueueAffinity: decides when a host's queue should move to another reactor, from samples of its commands.
//
// A sample votes for the queue's reactor among the leaders of its volume, whatever the offset: a sequential reader
// must not chase its data. The state moves with the queue.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/time.h"
#include "block/volume.h"

namespace cairn::block {

class QueueAffinity {
 public:
  static constexpr Duration kSampleInterval = milliseconds(20);
  static constexpr uint32_t kSamples = 32;
  // After an attempt to move. It doubles each time.
  static constexpr Duration kFirstBackoff = seconds(10);
  static constexpr Duration kMaxBackoff = seconds(160);
  // A move is abandoned if it has delayed new commands for this long.
  static constexpr Duration kMaxDrainTime = milliseconds(200);
  static constexpr Duration kDrainPoll = milliseconds(1);

  QueueAffinity() = default;
  // A host's consecutive queues get consecutive groups of a volume.
  QueueAffinity(std::string_view host, uint32_t queue);

  bool wants_sample(Time now) const { return now >= next_sample_; }
  // Returns the reactor to move to, if any.
  std::optional<uint32_t> sample(const Volume& volume, uint32_t own_reactor, Time now);
  // The queue never moves again.
  void pin() { next_sample_ = Time::never(); }

 private:
  uint32_t spread_ = 0;
  std::array<uint32_t, kSamples> votes_{};
  uint32_t vote_count_ = 0;
  Time next_sample_{};
  Duration backoff_ = kFirstBackoff;
};

}  // namespace cairn::block
