// References: which of many data ids some record refers to. Marks a sorted list by one walk over all records of all
// groups, a page at a time.
//
// The order of the walk matters, because records change under it: a reference moves only from a part to a part table,
// from an object to a version, from either to a record of shared data, and from any of these into the delete queue,
// always within one group. Within each group the walk looks at them in that order, so a reference that moves is seen
// where it was or where it went. Data that left the queue is deleted already.
//
// A split of an index also moves references to another group, which the walk may have passed. But they move only to the
// bucket's next range, and are erased only once that range is linked. So after a group the walk follows the ranges of
// each bucket that begins there, and reads each link after the records that precede it.
#pragma once

#include <bitset>
#include <cstdint>
#include <vector>

#include "object/core.h"
#include "object/packed_ids.h"
#include "object/records/data_id.h"
#include "reactor/task.h"

namespace cairn::object {

class References {
 public:
  enum class State : uint8_t { none, queued, referenced };

  explicit References(std::vector<DataId> ids);
  // Adds the data of these chunks, which follow all ids in the list. Errors: the token's reason.
  Task<Result<void>> add_data_of(const Base& base, const PackedIds& chunks, CancelToken cancel);

  size_t size() const { return ids_.size(); }
  // none: no such id in the list, or no record refers to it.
  State state(const DataId& id) const;
  void see(const DataId& id, State state);
  // Of an object or a part with chunks.
  void see_chunks(const DataRef& data);
  // Whether any such record refers to this pool, whatever the list has.
  bool uses(control::PoolId pool) const { return used_pools_[pool.value]; }

  // Looks at everything. Errors: the client's, corrupt (a record that can't be read: then nothing is known),
  // unavailable (the client's map lacks a group with records).
  Task<Result<void>> mark(const Base& base, client::CallContext context);
  // Reads all records again before the data that mark() found no reference to is deleted. It uses another page size,
  // and takes only an empty page for the end of a range. Errors: as mark(); corrupt when it finds a reference.
  Task<Result<void>> confirm_unreferenced(const Base& base, client::CallContext context);

 private:
  enum class Pass : uint8_t { first, confirming };
  void add(const DataId& id);
  Task<Result<void>> mark_group(const Base& base, engine::GroupId group, Pass pass, client::CallContext context);
  // `range`: only the records of this index range, and the group's queue; zero: all.
  Task<Result<void>> mark_records(const Base& base, engine::GroupId group, Id128 range, Pass pass,
                                  client::CallContext context);

  PackedIds ids_;  // each as its first chunk
  // By index in `ids_`. Data that is seen but not referenced is queued.
  std::vector<bool> seen_;
  std::vector<bool> referenced_;
  size_t seen_count_ = 0;
  std::bitset<UINT8_MAX + 1> used_pools_;
};

}  // namespace cairn::object
