// Sweep: gives back what writers left behind that died before they committed, and counts what nobody refers to.
//
// It fences the dead sessions (session.h), so that none of their commits can succeed any more; lists their chunks,
// except for settled data; marks what records refer to; confirms that by a second walk; deletes the rest; and forgets
// the sessions. A crash in between repeats it from the start. Memory is bounded: chunks are looked at in batches, each
// with a walk over the records of its own. The sessions share the batches.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "control/placement.h"
#include "object/chunk_range.h"
#include "object/cleanup/references.h"
#include "object/cleanup/sweep_gaps.h"
#include "object/commits/settled_data.h"
#include "object/core.h"
#include "object/records.h"
#include "object/records/data_id.h"

namespace cairn::object {

// Chunks by what refers to them.
struct OrphanReport {
  uint64_t chunks = 0;                       // looked at
  uint64_t referenced = 0;                   // by objects and parts
  uint64_t queued = 0;                       // by the delete queue only: will be deleted soon
  uint64_t in_flight = 0;                    // by nothing yet, and their writer lives
  uint64_t orphans = 0;                      // by nothing, and their writer is dead or unknown
  std::vector<std::string> examples;         // ids of orphans, at most kMaxExamples
  std::vector<std::string> skipped_pools{};  // not looked at, because an index may be unavailable
  std::set<engine::GroupId> unavailable_groups{};
  std::set<uint32_t> sessions{};  // that wrote the orphans

  static constexpr size_t kMaxExamples = 100;
};

class Sweep {
 public:
  Sweep(const Base& base, JanitorMetrics& metrics, size_t range_bytes = ChunkRange::kUsualBytes)
      : base_(base), metrics_(metrics), range_bytes_(range_bytes) {}

  // Fails while the records may lack writes that can still return. The sweep then fails before it deletes a batch, as
  // it does while the cluster map marks a replica as diverged.
  using Gate = std::function<Task<Result<void>>()>;
  void set_gate(Gate gate) { gate_ = std::move(gate); }

  // All dead sessions of this owner: those of other lives than this one. Errors: the client's, corrupt; what was done
  // stays done.
  Task<Result<void>> run(Identity identity, client::CallContext context);
  // All sessions of nodes that have left the cluster. Errors: as run().
  Task<Result<void>> run_for_removed(std::vector<Id128> nodes, client::CallContext context);
  // Looks at all chunks and deletes nothing. The sessions of other nodes count as live, except those of `removed`.
  Task<Result<OrphanReport>> check(Identity identity, std::vector<Id128> removed, client::CallContext context);
  // Deletes what check() has found. After a loss, no record of their sessions may be left for run().
  Task<Result<void>> delete_orphans(OrphanReport report, client::CallContext context);

 private:
  using Sessions = std::map<uint32_t, SessionRecord>;
  Task<Result<Sessions>> list_sessions(client::CallContext context);
  Task<Result<void>> find_gaps(client::CallContext context);
  Task<Result<void>> sweep_sessions(Sessions sessions, client::CallContext context);
  enum class Extent : uint8_t { unsettled_data, all_data };
  Task<Result<void>> sweep_together(Sessions sessions, Extent extent, client::CallContext context);
  Task<Result<SerialRanges>> ranges_of(uint32_t session, Extent extent, client::CallContext context);
  Task<Result<void>> sweep_chunks(const PackedIds& chunks, client::CallContext context);
  // Releases the holds that these sessions took for copies that they never committed.
  Task<Result<void>> sweep_holds(const std::map<uint32_t, SerialRanges>& unsettled, client::CallContext context);
  // Marks, confirms, and fails unless what was not seen may be deleted.
  Task<Result<void>> find_references(References& references, client::CallContext context);
  Task<Result<void>> check_records_are_complete();
  // Once all their chunks are swept.
  Task<Result<void>> finish_sessions(std::vector<uint32_t> sessions, client::CallContext context);
  // Returns how many. Errors: the client's, except for stripes that only the gaps keep.
  Task<Result<uint64_t>> delete_unreferenced(const PackedIds& chunks, const References& references,
                                             client::CallContext context);
  // Counts a chunk that no record refers to and whose writer is dead.
  Task<void> count_orphan(engine::ChunkId chunk, OrphanReport& report, client::CallContext context);

  Base base_;
  Gate gate_;
  SweepGaps gaps_;
  // Sessions that were swept but for these gaps, which a retry need not do again.
  std::map<uint32_t, SweepGaps> partly_swept_;
  JanitorMetrics& metrics_;
  size_t range_bytes_;
};

}  // namespace cairn::object
