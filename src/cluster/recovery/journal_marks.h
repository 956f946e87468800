// JournalMarks: how far the journals of devices were durable, as nodes tell each other and as each stores it.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"

namespace cairn::cluster {

struct JournalMark {
  uint64_t run = 0;       // differs each time that the device is opened
  uint64_t position = 0;  // the sum over its shards

  bool operator==(const JournalMark&) const = default;
};
using MarksByDevice = std::map<Id128, JournalMark>;

struct JournalMarks {
  Id128 node{};
  uint64_t epoch = 0;           // of its map; when stored, the highest that the node has heard of
  uint64_t recovery_epoch = 0;  // the last in its map that restarted a group
  MarksByDevice own{};
  MarksByDevice witnessed{};      // of the receiver's devices; when stored, of all other nodes' devices
  std::set<Id128> rolled_back{};  // only stored: own devices that have not caught up
  // Only sent: where own devices were opened, if their replicas may have voted since.
  MarksByDevice voted_from{};
  std::set<Id128> unheard{};  // only in requests: see Witness::unheard()

  bool operator==(const JournalMarks&) const = default;

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<JournalMarks> decode(std::string_view bytes);
};

}  // namespace cairn::cluster
