// StagedVolumes: the hidden volumes of backup jobs. One kind is a clone through which a snapshot is read. The other
// receives a restore, and has a snapshot of its last complete content.
//
// Invariants:
// - Their names begin with a dot, which no user can choose. find_volume() does not find them.
// - Each attempt of a restore gets a new volume id, so the writes of an earlier attempt fail.
// - A restore's progress is in the volume's record, so it always describes the volume's layers.
// - Each call is one change of the catalog, and may be repeated after an unknown outcome.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/time.h"
#include "block/catalog/catalog_change.h"
#include "block/manager/number_guard.h"
#include "block/placement/volume_widths.h"

namespace cairn::block {

struct StagedContent {
  Id128 job{};
  std::string backup{};  // its id
  std::string base{};    // a backup from which the caller can compute the differences; empty: none
  std::string pool{};
  uint64_t bytes = 0;
  uint32_t block_bytes = 512;
  Limits limits{};
  ResourceLabels labels{};
  std::optional<uint32_t> width{};  // none: by its size
};

struct RestoreAttempt {
  // Zero: the content is already complete. The volume is at least as large as the content and its base.
  Id128 volume{};
  bool has_base = false;  // false: the volume began empty
  uint64_t position = 0;  // the last one saved
};

class StagedVolumes {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  StagedVolumes(Loop& loop, client::Client& client, const WallClock& wall, CatalogChanger& changes,
                NumberGuard& numbers, VolumeWidths& widths)
      : loop_(loop), client_(client), wall_(wall), changes_(changes), numbers_(numbers), widths_(widths) {}

  // Returns the clone's id. It replaces the job's earlier clone of the same volume.
  Task<Result<Id128>> clone(Id128 job, SnapshotRecord snapshot, CallContext context);
  Task<Result<void>> remove(Id128 volume, CallContext context);

  Task<Result<RestoreAttempt>> begin_restore(StagedContent content, CallContext context);
  Task<Result<void>> save_position(Id128 volume, uint64_t position, CallContext context);
  Task<Result<void>> complete_restore(Id128 volume, StagedContent content, CallContext context);
  // Of the last complete content. Empty: there is none.
  std::string completed_backup(Id128 job) const;
  // Turns the last complete content into an ordinary volume. `attach`: to the default target, if that has room and
  // serves only the node's own machine. The source may have been hidden from that target's other hosts.
  Task<Result<void>> publish(Id128 job, std::string name, bool attach, CallContext context);
  bool is_published(Id128 job) const;
  // The hosts of some networks use a target without being on its list.
  void note_open_networks() { has_open_networks_ = true; }

  // Removes all staged volumes of the job.
  Task<Result<void>> discard(Id128 job, CallContext context);

 private:
  Loop& loop_;
  client::Client& client_;
  const WallClock& wall_;
  CatalogChanger& changes_;
  NumberGuard& numbers_;
  VolumeWidths& widths_;
  bool has_open_networks_ = false;
};

}  // namespace cairn::block
