#include "engine/shard/metrics.h"

#include <fmt/format.h>

namespace cairn::engine {
namespace {

struct Labelled {
  Registry& registry;
  std::string labels;

  Counter& counter(std::string_view name, std::string_view help) { return registry.counter(name, help, labels); }
  Gauge& gauge(std::string_view name, std::string_view help) { return registry.gauge(name, help, labels); }
  Counter& bytes(std::string_view kind) {
    return registry.counter("engine_written_bytes_total", "Bytes written to the device, by type of write",
                            labels + fmt::format(",kind=\"{}\"", kind));
  }
  Gauge& space(std::string_view state) {
    return registry.gauge("engine_space_bytes", "Bytes of the data area, by state",
                          labels + fmt::format(",state=\"{}\"", state));
  }
};

Labelled labelled(Registry& registry, Id128 device, uint32_t shard) {
  return {registry, fmt::format("device=\"{}\",shard=\"{}\"", device.to_string().substr(0, 8), shard)};
}

}  // namespace

ShardMetrics::ShardMetrics(Registry& registry, Id128 device, uint32_t shard)
    : journal_bytes(labelled(registry, device, shard).bytes("journal")),
      payload_bytes(labelled(registry, device, shard).bytes("payload")),
      home_bytes(labelled(registry, device, shard).bytes("home")),
      gathered_bytes(labelled(registry, device, shard).bytes("gathered")),
      batches(labelled(registry, device, shard).counter("engine_batches_total", "Journal writes")),
      batch_entries(
          labelled(registry, device, shard).counter("engine_batch_entries_total", "Entries in journal writes")),
      flushes(labelled(registry, device, shard).counter("engine_flushes_total", "Flushes of the device")),
      read_bytes(labelled(registry, device, shard).counter("engine_read_bytes_total", "Bytes read from the device")),
      read_ahead_bytes(labelled(registry, device, shard)
                           .counter("engine_read_ahead_bytes_total", "Bytes read from the device by read-ahead")),
      cache_hits(labelled(registry, device, shard).counter("engine_cache_hits_total", "Pages read from memory")),
      cache_misses(
          labelled(registry, device, shard).counter("engine_cache_misses_total", "Pages read from the device")),
      corrupt_pages(labelled(registry, device, shard)
                        .counter("engine_corrupt_pages_total", "Pages whose bytes did not match their checksum")),
      spoiled_memory_pages(labelled(registry, device, shard)
                               .counter("engine_spoiled_memory_pages_total",
                                        "Cached pages that were found corrupt in memory and not served")),
      repaired_pages(
          labelled(registry, device, shard).counter("engine_repaired_pages_total", "Corrupt pages that were repaired")),
      scrubbed_bytes(labelled(registry, device, shard)
                         .counter("engine_scrubbed_bytes_total", "Bytes read and verified by the scrub")),
      scrub_passes(labelled(registry, device, shard).counter("engine_scrub_passes_total", "Completed scrub passes")),
      scrub_overdue_seconds(
          labelled(registry, device, shard)
              .gauge("engine_scrub_overdue_seconds", "Time by which the current scrub pass exceeds its interval")),
      cut_entries(labelled(registry, device, shard)
                      .counter("engine_cut_entries_total",
                               "Incomplete entries truncated from the journal's end during crash recovery")),
      discarded_bytes(labelled(registry, device, shard).counter("engine_discarded_bytes_total", "Bytes discarded")),
      admission_waits(
          labelled(registry, device, shard)
              .counter("engine_admission_waits_total", "Entries that had to wait for journal space or free units")),
      checkpoints(labelled(registry, device, shard).counter("engine_checkpoints_total", "Checkpoints completed")),
      checkpoint_failures(
          labelled(registry, device, shard).counter("engine_checkpoint_failures_total", "Checkpoints that failed")),
      checkpoint_us(labelled(registry, device, shard)
                        .registry.histogram("engine_checkpoint_seconds", "Duration of checkpoints",
                                            labelled(registry, device, shard).labels)),
      cache_bytes(labelled(registry, device, shard).gauge("engine_cache_bytes", "Bytes in the page cache")),
      index_bytes(labelled(registry, device, shard)
                      .gauge("engine_index_bytes", "Memory used by the chunk index and the allocation tables")),
      map_bytes(labelled(registry, device, shard).gauge("engine_map_bytes", "Memory used by chunk maps")),
      map_loads(labelled(registry, device, shard)
                    .counter("engine_map_loads_total", "Chunk maps loaded from the metadata store")),
      dirty_bytes(
          labelled(registry, device, shard)
              .gauge("engine_dirty_bytes", "Bytes of small writes in memory that have not been written back yet")),
      journal_used(labelled(registry, device, shard)
                       .gauge("engine_journal_used_bytes", "Bytes of the journal that a replay would read")),
      free_bytes(labelled(registry, device, shard).space("free")),
      used_bytes(labelled(registry, device, shard).space("used")),
      shared_bytes(labelled(registry, device, shard).space("shared")),
      freeing_bytes(labelled(registry, device, shard).space("freeing")),
      store_bytes(labelled(registry, device, shard).space("store")),
      space_alarm(
          labelled(registry, device, shard)
              .gauge("engine_space_alarm_percent", "Highest space usage threshold reached: 80, 90 or 95, else 0")),
      damaged_pages(
          labelled(registry, device, shard).gauge("engine_damaged_pages", "Pages that are known to be unreadable")),
      fenced(labelled(registry, device, shard)
                 .gauge("engine_fenced", "1 after a failed write or flush: the shard refuses writes")),
      damaged(labelled(registry, device, shard).gauge("engine_damaged", "1 when the journal can't be read")) {}

}  // namespace cairn::engine
