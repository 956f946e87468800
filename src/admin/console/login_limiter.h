// LoginLimiter: allows a client ten failed logins, and then one every six seconds.
//
// An attempt is charged before it is verified, so attempts in parallel count, too. A success refunds only itself: a
// client that has one valid key gains nothing for guessing another.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"

namespace cairn::admin {

class LoginLimiter {
 public:
  static constexpr int64_t kBurst = 10;
  static constexpr Duration kInterval = seconds(6);
  // Further clients share one allowance.
  static constexpr size_t kMaxClients = 4096;

  // `peer`: address and port. Returns how long it has to wait; none: the attempt is allowed, and charged.
  std::optional<Duration> charge(std::string_view peer, Time now);
  void refund(std::string_view peer);

 private:
  std::map<std::string, Time> paid_off_at_;  // by client
};

}  // namespace cairn::admin
