// The identifiers that the driver gives to Kubernetes. They are stored there, so their forms must never change.
//
//   volume     nvme/VOLUME/ID             nfs/FILE_SYSTEM
//   snapshot   snapshot/nvme/CLONE/ID     snapshot/nfs/FILE_SYSTEM@SNAPSHOT
//   node       NAME@ADDRESS
//
// Parsed names have only the characters of Cairn's names, so they are safe in URLs and in mount options.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"

namespace cairn::csi {

enum class Protocol : uint8_t { nvme, nfs };

struct VolumeHandle {
  Protocol protocol = Protocol::nvme;
  std::string name{};
  Id128 id{};  // only with NVMe, where it counts even if the volume has been renamed

  // Errors: not_found.
  static Result<VolumeHandle> parse(std::string_view text);
  std::string to_string() const;
};

struct SnapshotHandle {
  VolumeHandle holder{};  // the clone that is the snapshot, or the file system that has it
  std::string name{};     // only with NFS

  // Errors: not_found.
  static Result<SnapshotHandle> parse(std::string_view text);
  std::string to_string() const;
};

struct NodeHandle {
  std::string name{};
  std::string address{};  // from which it mounts NFS

  // Errors: not_found.
  static Result<NodeHandle> parse(std::string_view text);
  std::string to_string() const;
  bool is_ipv6() const { return address.contains(':'); }
};

}  // namespace cairn::csi
