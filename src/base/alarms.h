// Alarms: problems that one part of a node has found and that `cairn health` shows. Each reactor has its own.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/health_codes.h"
#include "base/time.h"

namespace cairn {

struct Alarm {
  std::string code{};  // of base/health_codes.h, or of a later release
  std::string what{};  // health puts "node NAME: " before it
  std::string danger{};
  std::string cure{};  // must work on any node
  // False: a warning, with which the cluster is still healthy. Set it only where the code leaves it open.
  bool unhealthy = health_code::meaning_of(code).unhealthy != health_code::Unhealthy::no;
  Duration since{};  // zero: unknown
  // For the planner.
  std::string device{};  // the first eight digits of its id, if the alarm is about one
  enum class LostKeys : uint8_t { none, one_copy, only_copy };
  LostKeys lost_keys = LostKeys::none;

  bool operator==(const Alarm&) const = default;
};

class Alarms {
 public:
  explicit Alarms(const Clock& clock) : clock_(clock) {}

  // `key` names the cause. Raising it again replaces the text and keeps the time.
  void raise(const std::string& key, Alarm alarm) {
    raised_.try_emplace(key, Raised{.at = clock_.now()}).first->second.alarm = std::move(alarm);
  }
  // Raises it if the cause is present, and clears it otherwise.
  void set(const std::string& key, bool is_present, Alarm alarm) {
    is_present ? raise(key, std::move(alarm)) : clear(key);
  }
  void clear(const std::string& key) { raised_.erase(key); }

  std::vector<Alarm> list() const {
    std::vector<Alarm> alarms;
    alarms.reserve(raised_.size());
    for (const auto& [key, raised] : raised_) alarms.emplace_back(raised.alarm).since = clock_.now() - raised.at;
    return alarms;
  }

 private:
  struct Raised {
    Time at{};
    Alarm alarm{};
  };

  const Clock& clock_;
  std::map<std::string, Raised> raised_;
};

}  // namespace cairn
