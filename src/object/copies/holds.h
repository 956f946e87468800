// Holds: how copies of an object share its data. Each record that refers to shared data has a hold on it.
//
//   the source's record, with its hold ─┐     in the group of the range where it was first copied:
//   a copy's record, with its hold ─────┴──►    j/ hold        the key of the following
//                                               a/ range data  the data's runs, and the number of holds
//
// Invariants:
// - A hold is added only while another one exists, and before its record is committed.
// - The batch that removes the last hold queues the data for deletion. Nothing else deletes shared data.
// - Releasing a hold that does not exist does nothing. So a release may be repeated, and a group that has lost its keys
//   leaves orphans, which a check finds, and never frees the data of a copy.
#pragma once

#include <optional>
#include <vector>

#include "object/commits/commit.h"
#include "object/core.h"
#include "object/records.h"

namespace cairn::object {

// For the batch that gives `first` to the record of unshared data, in the group of its home.
void add_first_holds(Commit& commit, const DataHold& first, DataId second, DataId data, std::vector<DataRef> runs);
// The batch that adds a hold beside `existing`, in the group of its home. None: that one has been released.
Task<Result<std::optional<Commit>>> plan_further_hold(const Base& base, DataHold existing, DataId added,
                                                      client::CallContext context);
// Errors: the client's; busy, if other holds on the data change too often.
Task<Result<void>> release_hold(const Base& base, engine::GroupId group, DataId hold, client::CallContext context);

}  // namespace cairn::object
