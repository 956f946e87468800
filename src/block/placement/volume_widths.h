// VolumeWidths: gives new volumes their width and family, and raises widths.
//
// The catalog records the wanted width, and the node carries it to the cluster map later, so no call here needs etcd.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "block/catalog/catalog_change.h"
#include "block/manager/requests.h"
#include "block/pool_survey.h"

namespace cairn::block {

struct VolumePlacement {
  uint32_t width = kWidthAll;  // including the splits that are yet to be made
  std::vector<engine::GroupId> groups{};
  std::string preferred_node{};  // empty: several nodes are to lead it
};

class VolumeWidths {
 public:
  // All outlive this object. Without a surveyor, the default width is `all`.
  VolumeWidths(const client::Client& client, CatalogChanger& changes, PoolSurveyor* surveyor)
      : client_(client), changes_(changes), surveyor_(surveyor) {}

  // Empty where the volume is wide or a clone in any case.
  Task<PoolSurvey> survey_for(const NewVolume* wanted, control::PoolId pool);
  // Gives a new volume that has its size a first layer, in a new family.
  Result<void> place(CatalogEdit& edit, VolumeRecord& volume, std::optional<uint32_t> width, control::PoolId pool,
                     const PoolSurvey& survey, uint64_t random) const;
  // For a volume that has a family.
  static Result<void> set_explicit(VolumeRecord& volume, uint32_t width);
  void announce() const;

  Task<Result<void>> widen(std::string name, uint32_t width, client::CallContext context);
  // After a resize.
  Task<Result<void>> follow_size(std::string name, client::CallContext context);

  VolumePlacement placement_of(const VolumeRecord& volume) const;
  std::vector<WindowWidth> missing() const;

 private:
  static Result<void> check_width(uint32_t width);

  const client::Client& client_;
  CatalogChanger& changes_;
  PoolSurveyor* const surveyor_;
};

}  // namespace cairn::block
