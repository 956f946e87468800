// VolumeEdits: an administrator's changes to volumes and snapshots. volume_manager.h describes the calls.
//
// Invariants:
// - Each call is one change of the catalog, and pauses every volume that gets another layer.
// - Ids and times are chosen outside the editors, which may run twice.
#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "block/catalog/catalog_change.h"
#include "block/manager/number_guard.h"
#include "block/manager/requests.h"
#include "block/placement/volume_widths.h"

namespace cairn::block {

class VolumeEdits {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  VolumeEdits(Loop& loop, client::Client& client, const WallClock& wall, CatalogChanger& changes, NumberGuard& numbers,
              VolumeWidths& widths)
      : loop_(loop), client_(client), wall_(wall), changes_(changes), numbers_(numbers), widths_(widths) {}

  Task<Result<void>> create(NewVolume wanted, CallContext context);
  Task<Result<void>> accept_loss(std::string name, CallContext context);
  Task<Result<void>> rename(std::string name, std::string to, CallContext context);
  Task<Result<void>> limit(std::string name, Revise<Limits> revise, CallContext context);
  Task<Result<void>> label(std::string name, Revise<ResourceLabels> revise, CallContext context);
  Task<Result<void>> remove(std::string name, bool with_snapshots, CallContext context);
  Task<Result<void>> snapshot(std::vector<std::string> volumes, NewSnapshot snapshot, CallContext context);
  Task<Result<void>> label_snapshot(std::string volume, std::string snapshot, Revise<ResourceLabels> revise,
                                    CallContext context);
  Task<Result<void>> remove_snapshot(std::string volume, std::string snapshot, CallContext context);
  Task<Result<void>> roll_back(std::string volume, std::string snapshot, CallContext context);

 private:
  Loop& loop_;
  client::Client& client_;
  const WallClock& wall_;
  CatalogChanger& changes_;
  NumberGuard& numbers_;
  VolumeWidths& widths_;
};

}  // namespace cairn::block
