// The routes of the admin API that the driver uses. Thread-safe. Every change is idempotent, and a removal succeeds if
// there is nothing to remove.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "csi/controller/admin_connection.h"
#include "csi/controller/resource.h"
#include "csi/controller/target.h"

namespace cairn::csi {

struct NewResource {
  Protocol protocol = Protocol::nvme;
  std::string name{};
  std::string pool{};                    // empty: the default, or that of the source
  uint64_t bytes = 0;                    // ignored for a clone
  uint32_t block_bytes = 0;              // ignored for a clone and a file system
  std::string width{};                   // the same; empty: by the size
  std::optional<VolumeHandle> source{};  // only with NVMe
  ResourceLabels labels{};
};

struct VolumeContent {
  std::optional<uint64_t> mapped_bytes{};  // none while a missing device hides it
  uint64_t last_loss = 0;                  // changes whenever its pool loses data
};

class ClusterApi {
 public:
  explicit ClusterApi(AdminOptions options) : admin_(std::move(options)) {}

  // Errors: not_found.
  Result<Resource> find(const VolumeHandle& handle);
  Result<Resource> find_named(Protocol protocol, const std::string& name);
  Result<std::vector<Resource>> list(Protocol protocol, const std::string& prefix);
  Result<uint64_t> available_bytes(const std::string& pool);

  Result<Resource> create(const NewResource& wanted);
  Result<Resource> grow(const VolumeHandle& handle, uint64_t bytes);
  // An empty value removes the label. Other labels stay.
  Result<void> set_labels(const VolumeHandle& handle, const ResourceLabels& changes);
  // A file system loses its files and snapshots. A volume may have only the snapshots of schedules and backups.
  Result<void> remove(const VolumeHandle& handle);
  // Spares one that has files or snapshots.
  Result<void> remove_lost_file_system(const VolumeHandle& handle);
  Result<VolumeContent> content_of(const VolumeHandle& volume);

  // Creates the closed target if it is missing.
  Result<NodeTarget> ensure_target(const std::string& target);
  // An empty secret removes the host's. Sets the target's secret_id.
  Result<void> allow_host(const std::string& target, const std::string& host_nqn, const std::string& secret);
  Result<void> set_last_namespace_id(const std::string& target, uint32_t id);
  Result<void> attach(const std::string& target, const VolumeHandle& volume, uint32_t namespace_id, bool exclusive);
  // On success, no earlier write through the target can land any more.
  Result<void> detach(const std::string& target, const VolumeHandle& volume);
  Result<std::vector<Address>> nvme_gateways();

  Result<void> allow_client(const VolumeHandle& file_system, const std::string& address, bool read_only);
  Result<void> revoke_network(const VolumeHandle& file_system, const std::string& network);
  Result<std::vector<Address>> floating_addresses();
  Result<Resource> create_file_snapshot(const SnapshotHandle& snapshot);
  Result<void> remove_file_snapshot(const SnapshotHandle& snapshot);
  // Works for some seconds. Returns whether the copy is complete.
  Result<bool> continue_copy(const SnapshotHandle& source, const VolumeHandle& file_system);

 private:
  AdminConnection admin_;
};

}  // namespace cairn::csi
