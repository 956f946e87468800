// CSI's node service. Thread-safe. It never calls the admin API, and has no token.
//
//   NVMe, file system   /dev/nvmeXnY ──mount──▶ STAGING ────────bind──▶ TARGET
//   NVMe, raw           /dev/nvmeXnY ──bind───▶ STAGING/device ─bind──▶ TARGET
//   NFS                 SERVER:/NAME ──mount──▶ STAGING ────────bind──▶ TARGET
//
// Its state is the kernel's mounts and NVMe controllers, so pods keep their volumes while the driver restarts. Files
// record only which volumes it is formatting or has formatted.
#pragma once

#include <string>
#include <utility>

#include "csi/common/capability.h"
#include "csi/common/key_locks.h"
#include "csi/common/publish_context.h"
#include "csi/node/node_options.h"
#include "csi/node/stall_detector.h"
#include "csi/node/volume_mount.h"
#include "csi/rpc/messages.h"

namespace cairn::csi {

class NodeService {
 public:
  explicit NodeService(NodeOptions options) : options_(std::move(options)) {}

  // node_service.cc
  Result<v1::NodeGetCapabilitiesResponse> capabilities(const v1::Empty& request);
  Result<v1::NodeGetInfoResponse> info(const v1::Empty& request);
  Result<v1::NodeExpandVolumeResponse> expand_volume(const v1::NodeExpandVolumeRequest& request);
  Result<v1::NodeGetVolumeStatsResponse> volume_stats(const v1::NodeGetVolumeStatsRequest& request);

  // staging.cc
  Result<v1::Empty> stage_volume(const v1::NodeStageVolumeRequest& request);
  Result<v1::Empty> unstage_volume(const v1::NodeUnstageVolumeRequest& request);

  // publications.cc
  Result<v1::Empty> publish_volume(const v1::NodePublishVolumeRequest& request);
  Result<v1::Empty> unpublish_volume(const v1::NodeUnpublishVolumeRequest& request);

 private:
  // It must be absolute, so that no tool takes it for an option.
  static Result<void> check_path(const std::string& path, const char* field);
  static std::string raw_staging_path(const std::string& staging) { return staging + "/device"; }

  Result<void> stage(const VolumeHandle& volume, const std::string& staging, const Capability& capability,
                     const PublishContext& context);

  const NodeOptions options_;
  KeyLocks locks_;
  StallDetector log_stalls_;
};

}  // namespace cairn::csi
