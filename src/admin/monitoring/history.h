// History: a node's load and space over five minutes, an hour, a day, a month and a year, in a fixed amount of memory.
//
// Each range is a ring of slots. A slot's number is the wall-clock time divided by the range's step, so the slots of
// all nodes line up and can be added. Every sample goes into all rings, which keeps coarse slots exact.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/status.h"
#include "base/time.h"

namespace cairn::admin {

struct Traffic {
  uint64_t operations = 0;
  uint64_t bytes = 0;
  uint64_t total_us = 0;

  Traffic& operator+=(const Traffic& other);
  // What has been added since `earlier`. Nothing if a counter has restarted.
  Traffic since(const Traffic& earlier) const;
  bool operator==(const Traffic&) const = default;
  auto fields(this auto& self) { return std::tie(self.operations, self.bytes, self.total_us); }
};

struct Flow {
  Traffic read{};
  Traffic write{};

  Flow& operator+=(const Flow& other);
  Flow since(const Flow& earlier) const { return {read.since(earlier.read), write.since(earlier.write)}; }
  auto fields(this auto& self) { return std::tie(self.read, self.write); }
};

// Counters since the process began, or what they have gained in some time; and the space at its end.
struct Load {
  Flow volumes{};
  Flow objects{};
  Flow files{};
  Flow devices{};
  uint64_t used_bytes = 0;
  uint64_t usable_bytes = 0;  // raw, without the reserves

  // Of another reactor or node, at the same time.
  Load& operator+=(const Load& other);
  Load since(const Load& earlier) const;
  auto fields(this auto& self) {
    return std::tie(self.volumes, self.objects, self.files, self.devices, self.used_bytes, self.usable_bytes);
  }
};

struct HistorySlot {
  int64_t number = 0;
  uint64_t covered_ms = 0;  // for so long the node has run in this slot; 0: it is empty
  Load load{};

  auto fields(this auto& self) { return std::tie(self.number, self.covered_ms, self.load); }
};

struct HistoryRange {
  std::string_view name;
  int64_t step_seconds;
  int64_t slots;
};
// Stored by position: append only.
inline constexpr std::array<HistoryRange, 5> kHistoryRanges = {
    {{"live", 2, 150}, {"hour", 10, 360}, {"day", 300, 288}, {"month", 7200, 360}, {"year", 86400, 366}}};

class History {
 public:
  History();

  // `gained` during the time `covered`, whose middle is `unix_s`.
  void add(int64_t unix_s, Duration covered, const Load& gained);
  // The slots of this range that aren't empty, from the number `first` to one turn of the ring later.
  // In front of them is the latest earlier one, if the ring still has one: it tells the space during a gap.
  std::vector<HistorySlot> slots(size_t range, int64_t first) const;

  std::string seal() const;
  // Errors: corrupt, unsupported.
  static Result<History> unseal(std::string_view sealed);

 private:
  static size_t position(size_t range, int64_t number);

  std::array<std::vector<HistorySlot>, kHistoryRanges.size()> rings_;
};

}  // namespace cairn::admin
