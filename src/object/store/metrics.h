// What the object layer counts, once per reactor, registered before it runs.
#pragma once

#include "base/metrics.h"

namespace cairn::object {

struct Metrics {
  Registry& registry;

  Counter& commits = registry.counter("object_commits_total", "Committed changes: objects, parts and deletes");
  Counter& conflicts = registry.counter("object_commit_conflicts_total", "Commits retried after a conflict");
  Counter& discarded = registry.counter("object_discarded_total", "Uncommitted writes whose data was freed");
  Counter& unknown_outcomes = registry.counter("object_unknown_outcomes_total", "Commits with an unknown outcome");
  Counter& leases = registry.counter("object_reader_leases_total", "Lease renewals by long-running readers");
  Counter& expired = registry.counter("object_expired_total",
                                      "Versions and uploads removed by lifecycle rules or at their time of deletion");
  Counter& events_sent = registry.counter("object_events_sent_total", "Events that a webhook has accepted");
  Counter& events_dropped = registry.counter("object_events_dropped_total",
                                             "Events dropped after seven days, or because their webhook was removed");
  Counter& webhook_failures = registry.counter("object_webhook_failures_total", "Requests to webhooks that failed");
  Counter& index_splits =
      registry.counter("object_index_splits_total", "Completed splits of a range of a bucket's index");
  Counter& index_moved = registry.counter("object_index_moved_total", "Object versions that index splits have moved");
  Counter& converted =
      registry.counter("object_converted_total", "Object versions whose data was moved to another pool");
  Counter& converted_bytes = registry.counter("object_converted_bytes_total", "Bytes moved to another pool");
  Counter& shared_copies =
      registry.counter("object_shared_copies_total", "Copies of objects that share the data of their source");
  Counter& diverted = registry.counter(
      "object_diverted_total", "Objects and parts stored as replicas because their coded pool lacked positions");
  Counter& spooled_bytes = registry.counter("object_spooled_bytes_total",
                                            "Bytes of slow uploads to coded pools that waited in replicated chunks");
};

struct JanitorMetrics {
  Registry& registry;

  Counter& reaped = registry.counter("object_reaped_total", "Delete queue items processed");
  Counter& reaped_chunks = registry.counter("object_reaped_chunks_total", "Chunks deleted from the delete queue");
  Counter& swept_chunks = registry.counter("object_swept_chunks_total", "Orphan chunks deleted after a crash");
  Counter& sweeps = registry.counter("object_sweeps_total", "Dead write sessions cleaned up");
};

}  // namespace cairn::object
