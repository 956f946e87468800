// What the leader of a group does about the cluster map: it brings the membership to what the map says, and hands the
// leadership to the replica that the map prefers.
//
//   map adds a member      learner ──(has the state and nearly all of the log)──▶ voter
//   map marks one leaving  it stays a voter until every replacement is one; a leader hands over first
//   a move within a node   the new replica stays a learner until one joint change swaps it for the old one
//
// Each membership entry names the epoch of the group's entry in the map, and a leader records every epoch that it
// sees. So a leader with an older map changes nothing, and a committed membership with the current epoch that lacks a
// leaving member is final: only then may the map drop the member.
#pragma once

#include "control/cluster_map.h"
#include "replica/log/raft_log.h"

namespace cairn::replica {

// One step at most; to be called at every tick.
void steer(RaftLog& log, const control::ClusterMap& map, engine::GroupId group);

}  // namespace cairn::replica
