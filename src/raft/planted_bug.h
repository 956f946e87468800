// Replication bugs that tests switch on, to show that the simulator's checks find them. cairnd never sets one, and has
// no setting that could.
#pragma once

#include <cstdint>

namespace cairn::raft {

enum class PlantedBug : uint8_t {
  none,
  commit_without_quorum,     // a leader commits what its own disk has
  vote_for_stale_log,        // a voter doesn't compare logs
  lease_never_expires,       // a leader without a quorum goes on serving reads
  serve_before_applying,     // a new leader serves before it has applied the entries of earlier terms
  retry_without_resolving,   // a client sends a write again whose response was lost
  forget_applied_writes,     // replicas don't record which writes they have applied
  follower_serves_reads,     // any replica answers reads from what it has applied
  catch_up_skips_keys,       // a returning replica ignores the keys that changed
  catch_up_skips_deletes,    // and the chunks that were deleted
  missing_disk_serves_keys,  // a replica without its device answers from its metadata store
  older_map_sets_members,    // a leader acts on a map that is older than the membership
  quiet_follower_votes,      // a quiet follower doesn't take a renewed session for a heartbeat
  local_read_is_behind,      // a follower serves a chunk without having applied its last change
  bundle_mixes_payloads,     // a message in a bundle gets the payload of another
  delta_forgets_slots,       // a checkpoint's delta leaves out the slots of the one that it replaces
  erase_without_audit,       // a dropped copy is erased at once
};

}  // namespace cairn::raft
