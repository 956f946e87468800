#include "kv/space_reclaimer.h"

#include <rocksdb/experimental.h>

#include <utility>
#include <vector>

namespace cairn::kv {
namespace {

// Leases and checkpoints write a few keys at any time.
constexpr uint64_t kIdleWritesPerRound = 200;
constexpr uint64_t kRoundsUntilIdle = 3;

// With one deletion in eight entries, the work is proportional to what was deleted. The last level can't be pushed
// down.
bool has_many_deletions(rocksdb::DB& db) {
  std::vector<rocksdb::LiveFileMetaData> tables;
  db.GetLiveFilesMetaData(&tables);
  uint64_t entries = 0;
  uint64_t deletions = 0;
  uint64_t bytes = 0;
  for (const rocksdb::LiveFileMetaData& table : tables) {
    entries += table.num_entries;
    bytes += round_up_to_units(table.size);
    if (table.level < db.NumberLevels() - 1) deletions += table.num_deletions;
  }
  return bytes > kSegmentBytes / 2 && 8 * deletions > entries;
}

}  // namespace

void SpaceReclaimer::maintain(rocksdb::DB& db, DeviceFiles& files) {
  const uint64_t sequence = db.GetLatestSequenceNumber();
  idle_rounds_ = sequence - std::exchange(last_sequence_, sequence) <= kIdleWritesPerRound ? idle_rounds_ + 1 : 0;
  uint64_t running = 0;
  db.GetIntProperty(rocksdb::DB::Properties::kNumRunningCompactions, &running);
  if (running > 0 || (idle_rounds_ < kRoundsUntilIdle && !files.nearly_full())) return;
  // Each round takes the deletions one level down.
  if (has_many_deletions(db)) (void)rocksdb::experimental::SuggestCompactRange(&db, nullptr, nullptr);
  (void)files.trim();
}

}  // namespace cairn::kv
