// CommandWindow: which commands the initiator may send, by number (RFC 7143 section 4.2.2.1). A connection carries its
// commands in order, so the only one that is taken is the next.
//
// Invariant: expected() < each number that was passed over <= max(), so there are fewer than `depth` of them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/assert.h"
#include "gateway/iscsi/pdu.h"

namespace cairn::iscsi {

class CommandWindow {
 public:
  // `depth` commands may be under way.
  CommandWindow(uint32_t first, uint32_t depth) : expected_(first), depth_(depth) {}

  enum class Place : uint8_t {
    next,
    outside,  // or a duplicate: to be ignored
    gap,      // something before it is missing, and can't come any more
  };
  Place place_of(uint32_t cmd_sn) const {
    if (cmd_sn == expected_) return under_way_ < depth_ ? Place::next : Place::outside;
    return !contains(cmd_sn) || is_passed(cmd_sn) ? Place::outside : Place::gap;
  }
  void begin() {
    ASSERT(under_way_ < depth_);
    advance();
    ++under_way_;
  }
  void end() {
    ASSERT(under_way_ > 0);
    --under_way_;
  }

  bool contains(uint32_t cmd_sn) const { return cmd_sn - expected_ < depth_ - under_way_; }
  // Counts a number as received, whose command isn't to come.
  void pass_over(uint32_t cmd_sn) {
    ASSERT(contains(cmd_sn));
    if (cmd_sn == expected_) return advance();
    if (!is_passed(cmd_sn)) passed_.push_back(cmd_sn);
  }
  // All before this one, if they are in the window.
  void pass_up_to(uint32_t cmd_sn) {
    if (!contains(cmd_sn - 1)) return;
    while (sn_less(expected_, cmd_sn)) advance();
  }

  uint32_t expected() const { return expected_; }
  uint32_t max() const { return frozen_max_.value_or(expected_ + depth_ - under_way_ - 1); }

  // Until thaw(), max() does not advance, so the initiator runs out of numbers. It changes nothing in what is taken.
  void freeze() { frozen_max_ = max(); }
  void thaw() { frozen_max_.reset(); }
  bool is_closed() const { return sn_less(max(), expected_); }

 private:
  bool is_passed(uint32_t cmd_sn) const { return std::ranges::find(passed_, cmd_sn) != passed_.end(); }
  void advance() {
    ++expected_;
    while (!passed_.empty() && std::erase(passed_, expected_) > 0) ++expected_;
  }

  uint32_t expected_;
  uint32_t depth_;
  uint32_t under_way_ = 0;
  std::vector<uint32_t> passed_;
  std::optional<uint32_t> frozen_max_;
};

}  // namespace cairn::iscsi
