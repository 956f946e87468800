// CopyAudit: establishes that a group needs nothing from a copy that the map has dropped.
//
//   dropped copy                        the group's leader, or the owner of the position
//        │── AuditChunks ──────────────────▶│ reads its chunks from its device
//        │◀─────── corrupt pages, with CRCs │
//        │── OfferPages, those that match ─▶│ repairs them durably
//        │── OfferChunk, for a corrupt map ▶│ restores the chunk durably
//        │── AuditKeys ────────────────────▶│ reads its keys
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "control/cluster_map.h"
#include "engine/shard.h"
#include "raft/types.h"
#include "replica/audit/audit_methods.h"

namespace cairn::replica {

class GroupHost;

class CopyAudit {
 public:
  struct Options {
    bool keys = false;
    bool any_replica = false;  // the group may be unable to elect a leader before the copy is gone
    // A committed entry that the group must have; zero: none.
    raft::Index index{};
    raft::Term term{};
  };

  // `shard` has the dropped copy. It and the host, which has peers, outlive the audit.
  CopyAudit(GroupHost& host, engine::Shard& shard, engine::GroupId group) : host_(host), shard_(shard), group_(group) {}

  // After an error, the next call continues. Errors: condition_failed (the group lacks the entry), corrupt, and others.
  Task<Result<void>> run(Options options, CancelToken token);
  // After a successful run. Fails if the verified copy is on a wiped device; later runs then verify another copy.
  Result<void> require_durable_copy();
  bool has_passed_chunks() const { return progress_.chunks_done && progress_.unrepaired.empty(); }
  // A run is in progress, and the remaining copy responds.
  bool is_advancing() const { return advancing_; }
  uint64_t repaired_pages() const { return repaired_pages_; }

 private:
  using Request = srpc::Message<methods::AuditRequest>;
  using Reply = srpc::Message<methods::AuditReply>;
  struct Damage {
    engine::ChunkId chunk{};
    std::vector<methods::AuditedPage> pages{};
    bool needs_chunk = false;  // the pages are unknown until its map is replaced
  };
  struct WipedCopy {
    uint64_t epoch = 0;  // of the group's entry
    uint64_t applied = 0;
  };
  struct Progress {
    std::vector<control::ReplicaEntry> verifiers{};  // on which it rests; the latest is the last
    engine::ChunkId after{};
    bool chunks_done = false;
    std::deque<Damage> unrepaired{};
    std::string next_key{};
    bool keys_done = false;
    std::optional<WipedCopy> wiped{};  // one of the verifiers
  };

  bool verifiers_remain() const;
  template <typename Method>
  Task<Result<Reply>> call(Request request, CancelToken token);
  Task<Result<void>> audit_chunks(CancelToken token);
  static Result<Damage> damage_of(const Reply& reply);
  Task<Result<Damage>> offer_chunk(engine::ChunkId chunk, CancelToken token);
  Task<Result<void>> offer(Damage* damage, CancelToken token);

  GroupHost& host_;
  engine::Shard& shard_;
  const engine::GroupId group_;
  Options options_;
  Progress progress_;
  // It has passed, and may remain the leader. Any other replica that has applied as much may be verified instead.
  std::optional<WipedCopy> passed_wiped_;
  bool advancing_ = false;
  uint64_t repaired_pages_ = 0;
};

// The groups that the map gives the shard's chunks to. With `label`, only chunks that the shard has under that group.
Task<std::set<engine::GroupId>> groups_of_chunks(GroupHost* host, const engine::Shard* shard,
                                                 std::optional<engine::GroupId> label);

// Repairs the replicated pools from a shard whose device has left the cluster, and which has just been opened.
// Errors: the first of an audit; the other groups are still repaired.
Task<Result<void>> salvage_pages(GroupHost* host, engine::Shard* shard, uint64_t* repaired_pages, CancelToken token);

}  // namespace cairn::replica
