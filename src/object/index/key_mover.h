// KeyMover: the records of the keys that one step of a split moves. They are found by key (o/, h/, r/, u/, y), or
// through those records (d/, t/, x/, p/). What only the delete queue refers to stays where that queue is.
//
// Both operations may be repeated, also by several nodes at once and long after the step has ended.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "object/index/ranges.h"

namespace cairn::object {

class KeyMover {
 public:
  // `source` has moving keys.
  KeyMover(Core& core, const StoredRange& source);

  // Into the split's target. The copy is complete if the source's record is still unchanged afterwards. Errors also:
  // condition_failed, if somebody else has completed or cancelled the step.
  Task<Result<IndexSize>> copy();
  // In the source, once it has given the keys up.
  Task<Result<void>> erase();
  // The same for any keys that the range doesn't cover. An empty `end` is behind all keys.
  static Task<Result<void>> erase_between(Core& core, StoredRange range, std::string begin, std::string end);

 private:
  Task<Result<void>> visit_all();
  Task<Result<void>> visit_objects(std::string_view tag, const std::vector<kv::KeyValue>& items);
  Task<Result<void>> visit_parts(const std::string& upload_key);
  Task<Result<void>> fetch(kv::Mutation* record);
  // Copies or erases one record of the source.
  Task<Result<void>> move(std::string key, std::string value);
  Task<Result<void>> add(kv::Mutation mutation);
  Task<Result<void>> flush();
  Task<Result<void>> read_target();

  Core& core_;
  const Id128 id_;
  const engine::GroupId group_;
  const BucketRecord source_;
  std::optional<StoredRange> target_;  // set while copying
  IndexSize size_;
  std::vector<kv::Mutation> batch_;
  size_t batch_bytes_ = 0;
};

// Where the next step begins if it is to move about `count` records from the end of the range. None: no key can move.
Task<Result<std::optional<std::string>>> find_step_begin(const Core& core, const StoredRange& range, size_t count);

}  // namespace cairn::object
