// The parameters of a StorageClass and of a VolumeSnapshotClass.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/resource_labels.h"
#include "csi/common/capability.h"
#include "csi/controller/resource.h"

namespace cairn::csi {

struct VolumeParameters {
  std::optional<Protocol> protocol{};
  std::string pool{};
  std::optional<uint32_t> block_bytes{};
  std::string width{};      // empty: by the size
  ResourceLabels labels{};  // the names of the claim, which the provisioner adds

  // Errors, here and below: invalid_argument.
  static Result<VolumeParameters> parse(const TextMap& parameters);

  // The protocol that serves all the capabilities with these parameters.
  Result<Protocol> choose_protocol(const Capabilities& capabilities) const;
  Result<void> check_met_by(const Resource& resource, const Capabilities& capabilities) const;
};

// Returns the labels.
Result<ResourceLabels> parse_snapshot_parameters(const TextMap& parameters);
// The driver has no volume attributes, but Kubernetes adds its own.
Result<void> check_volume_context(const TextMap& context);
Result<void> check_no_mutable_parameters(const TextMap& parameters);
// Errors unless it can be stored as a label.
Result<void> check_csi_name(const std::string& name);

}  // namespace cairn::csi
