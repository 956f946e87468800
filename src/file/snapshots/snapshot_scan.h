// SnapshotScan: a snapshot's records of one kind in key order, and how they differ from an earlier snapshot, the base.
// The file system may be in use. The result is valid only if both snapshots still exist afterwards.
//
// Invariant: the history of a key is read after its live value, so a record that moves there meanwhile is not missed.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "file/leader/lost_mappings.h"
#include "reactor/loop.h"

namespace cairn::file {

struct SnapshotRecord {
  enum class State : uint8_t {
    unchanged,   // both snapshots have it
    changed,     // the base does not have it
    superseded,  // only the base has it; the key's new value follows, if there is one
  };

  std::string key{};
  std::string value{};
  State state = State::changed;
};

class SnapshotScan {
 public:
  struct Snapshots {
    uint32_t number = 0;
    uint32_t base = 0;  // 0: none
  };

  // From `begin`, a key or a prefix of keys, to the last key with the same first byte.
  SnapshotScan(Loop& loop, RecordScan records, Snapshots snapshots, const std::string& begin);

  // None: the end.
  Task<Result<std::optional<SnapshotRecord>>> next();

 private:
  struct Range {
    std::string begin{};  // of what has not been read
    std::string end{};
    bool more = false;
    std::deque<kv::KeyValue> items{};
  };

  Task<Result<void>> read_page(Range& range);
  // None: it is skipped.
  Result<std::optional<SnapshotRecord>> take_first();

  Loop& loop_;
  RecordScan records_;
  Snapshots snapshots_;
  Range live_;
  Range history_;  // of the keys that the last live page covers
  std::string last_key_;
};

}  // namespace cairn::file
