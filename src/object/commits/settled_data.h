// SettledData: which data ids of one write session a sweep need not look at, because their data was committed or
// deleted. docs/design/objects.md has the reasons.
//
// It only ever narrows a sweep. A mistake here can leave an orphan behind, and can never delete data.
#pragma once

#include <bitset>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "object/records/data_id.h"

namespace cairn::object {

// Of DataId::serial(). Both ends are included.
struct SerialRange {
  uint64_t first = 0;
  uint64_t last = UINT64_MAX;
  bool operator==(const SerialRange&) const = default;
};
// Invariant: they ascend, and do not overlap.
using SerialRanges = std::vector<SerialRange>;

std::string encode_settled(const SerialRanges& settled);
// The serials that such a record does not cover. Errors: corrupt, unsupported.
Result<SerialRanges> decode_unsettled(std::string_view bytes);

class SettledData {
 public:
  // Beyond this, the shortest ranges count as unsettled.
  static constexpr size_t kMaxRanges = 32;

  // Keeps an id unsettled while its writer lives.
  class Hold {
   public:
    // `data` is null if the id's session has ended.
    Hold(std::shared_ptr<SettledData> data, DataId id);
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;
    ~Hold();

   private:
    const std::shared_ptr<SettledData> data_;
    const uint64_t serial_;
  };

  void note_issued(DataId id);
  // The id stays unsettled for good.
  void note_leaked(DataId id);
  bool has_holds() const { return !held_.empty(); }
  // Of the ids whose counter is below this one.
  SerialRanges settled_below(uint64_t counter) const;

 private:
  std::bitset<UINT8_MAX + 1> pools_;
  SerialRanges unleaked_;  // in each of pools_, from its first id on
  std::multiset<uint64_t> held_;
};

}  // namespace cairn::object
