#include "csi/controller/parameters.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "base/decimal.h"

namespace cairn::csi {
namespace {

using MetadataKeys = std::array<std::string_view, 3>;

// What the sidecars add with --extra-create-metadata.
constexpr MetadataKeys kVolumeMetadata = {"csi.storage.k8s.io/pvc/name", "csi.storage.k8s.io/pvc/namespace",
                                          "csi.storage.k8s.io/pv/name"};
constexpr MetadataKeys kSnapshotMetadata = {"csi.storage.k8s.io/volumesnapshot/name",
                                            "csi.storage.k8s.io/volumesnapshot/namespace",
                                            "csi.storage.k8s.io/volumesnapshotcontent/name"};

Result<void> set_parameter(VolumeParameters& parsed, const std::string& name, const std::string& value) {
  const auto invalid = [&](std::string_view expected) {
    return Error(Errc::invalid_argument, fmt::format("the parameter '{}' must be {}, not '{}'", name, expected, value));
  };
  if (name == "protocol") {
    if (value != "nvme" && value != "nfs") return invalid("nvme or nfs");
    parsed.protocol = value == "nfs" ? Protocol::nfs : Protocol::nvme;
  } else if (name == "pool") {
    if (value.empty()) return invalid("the name of a pool");
    parsed.pool = value;
  } else if (name == "width") {
    if (value != "all" && parse_decimal(value).value_or(0) == 0) return invalid("a number of groups, or all");
    parsed.width = value;
  } else if (name == "blockSize") {
    if (value != "512" && value != "4096") return invalid("512 or 4096");
    parsed.block_bytes = value == "512" ? 512 : 4096;
  } else if (std::ranges::count(kVolumeMetadata, name) > 0) {
    parsed.labels[name] = value;
  } else {
    return Error(Errc::invalid_argument, fmt::format("unknown parameter '{}': a StorageClass can have protocol, pool, "
                                                     "width, blockSize and csi.storage.k8s.io/fstype",
                                                     name));
  }
  return {};
}

}  // namespace

Result<VolumeParameters> VolumeParameters::parse(const TextMap& parameters) {
  VolumeParameters parsed;
  for (const auto& [name, value] : parameters) TRY(set_parameter(parsed, name, value));
  return parsed;
}

Result<Protocol> VolumeParameters::choose_protocol(const Capabilities& capabilities) const {
  const Protocol chosen =
      protocol.value_or(std::ranges::any_of(capabilities, &Capability::needs_nfs) ? Protocol::nfs : Protocol::nvme);
  for (const Capability& capability : capabilities) TRY(capability.check_served_by(chosen));
  if (chosen == Protocol::nfs && block_bytes) {
    return Error(Errc::invalid_argument,
                 "a volume that is served by NFS, as ReadWriteMany and ReadOnlyMany are, has no block size: use a "
                 "StorageClass without blockSize");
  }
  if (chosen == Protocol::nfs && !width.empty()) {
    return Error(Errc::invalid_argument,
                 "a volume that is served by NFS, as ReadWriteMany and ReadOnlyMany are, has no width: use a "
                 "StorageClass without width");
  }
  return chosen;
}

Result<void> VolumeParameters::check_met_by(const Resource& resource, const Capabilities& capabilities) const {
  const auto differs = [&](std::string_view what) {
    return Error(Errc::invalid_argument, fmt::format("'{}' has another {}", resource.handle.name, what));
  };
  if (protocol && *protocol != resource.handle.protocol) return differs("protocol");
  if (!pool.empty() && pool != resource.pool) return differs("pool");
  if (block_bytes && *block_bytes != resource.block_bytes) return differs("block size");
  for (const Capability& capability : capabilities) TRY(capability.check_served_by(resource.handle.protocol));
  return {};
}

Result<ResourceLabels> parse_snapshot_parameters(const TextMap& parameters) {
  ResourceLabels labels;
  for (const auto& [name, value] : parameters) {
    if (std::ranges::count(kSnapshotMetadata, name) == 0)
      return Error(Errc::invalid_argument, fmt::format("unknown parameter '{}': a VolumeSnapshotClass has none", name));
    labels[name] = value;
  }
  return labels;
}

Result<void> check_volume_context(const TextMap& context) {
  for (const auto& [name, value] : context) {
    if (name.starts_with("storage.kubernetes.io/") || name.starts_with("csi.storage.k8s.io/")) continue;
    return Error(Errc::invalid_argument,
                 fmt::format("unknown volume attribute '{}': remove volumeAttributes from the PersistentVolume", name));
  }
  return {};
}

Result<void> check_no_mutable_parameters(const TextMap& parameters) {
  if (parameters.empty()) return {};
  return Error(Errc::invalid_argument, "the driver has no mutable parameters: remove the VolumeAttributesClass");
}

Result<void> check_csi_name(const std::string& name) {
  constexpr size_t kMaxLabelBytes = 256;
  TRY(require_field(name, "name"));
  if (name.size() <= kMaxLabelBytes) return {};
  return Error(Errc::invalid_argument, fmt::format("a name has at most {} bytes", kMaxLabelBytes));
}

}  // namespace cairn::csi
