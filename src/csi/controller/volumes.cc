// The controller creates, expands and deletes volumes.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/decimal.h"
#include "csi/common/capacity.h"
#include "csi/common/names.h"
#include "csi/controller/controller_service.h"
#include "csi/controller/file_copy.h"
#include "csi/controller/parameters.h"
#include "csi/controller/quota_history.h"

namespace cairn::csi {
namespace {

constexpr uint32_t kDefaultBlockBytes = 512;

uint64_t final_bytes(const Resource& resource) {
  return std::max(resource.bytes, parse_decimal(resource.label(kBytesLabel)).value_or(0));
}

Result<void> check_deletable(const Resource& volume) {
  const std::string& name = volume.handle.name;
  if (!volume.targets.empty()) {
    return Error(
        Errc::condition_failed,
        fmt::format("volume '{0}' is attached to target '{1}'; if no node uses it: cairn target detach {1} {0}", name,
                    volume.targets.front()));
  }
  if (const auto rule = std::ranges::find_if_not(volume.exports, is_loopback_export); rule != volume.exports.end()) {
    return Error(
        Errc::condition_failed,
        fmt::format("file system '{0}' is exported to {1}; if no node uses it: cairn fs revoke {0} {1}", name, *rule));
  }
  const auto manual = std::ranges::find(volume.snapshots, false, &FileSnapshot::automatic);
  if (manual != volume.snapshots.end()) {
    return Error(Errc::condition_failed,
                 fmt::format("file system '{}' has the snapshot '{}', which can't outlive it: delete its snapshots",
                             name, manual->name));
  }
  return {};
}

Result<void> announce_deletion(ClusterApi& cluster, const Resource& file_system) {
  Result<void> deletable = check_deletable(file_system);
  if (deletable) {
    // A file system without room for the label must still be deleted.
    Result<void> marked = cluster.set_labels(file_system.handle, {{kDeletingLabel, "true"}});
    if (!marked && marked.code() != Errc::no_space && marked.code() != Errc::invalid_argument) return marked;
    TRY(const Resource current, cluster.find(file_system.handle));
    deletable = check_deletable(current);
  } else if (!file_system.labels.contains(kDeletingLabel)) {
    return deletable;
  }
  if (!deletable) TRY(cluster.set_labels(file_system.handle, {{kDeletingLabel, ""}}));
  return deletable;
}

}  // namespace

// A valid request to create a volume.
struct ControllerService::VolumeOrder {
  const v1::CreateVolumeRequest& request;
  Capabilities capabilities{};
  VolumeParameters parameters{};
  Capacity capacity{};
  Protocol protocol = Protocol::nvme;
  std::string source_id{};

  static Result<VolumeOrder> parse(const v1::CreateVolumeRequest& request) {
    TRY(check_csi_name(request.name()));
    if (request.volume_capabilities().empty()) TRY(require_field("", "volume_capabilities"));
    TRY(check_no_mutable_parameters(request.mutable_parameters()));
    if (!request.accessibility_requirements().requisite().empty())
      return Error(Errc::invalid_argument, "the driver has no topology: remove allowedTopologies from the class");
    VolumeOrder order{.request = request};
    TRY(order.capabilities, parse_capabilities(request.volume_capabilities()));
    TRY(order.parameters, VolumeParameters::parse(request.parameters()));
    TRY(order.capacity, Capacity::parse(request.capacity_range()));
    if (request.has_volume_content_source()) {
      const v1::VolumeContentSource& source = request.volume_content_source();
      order.source_id = source.has_snapshot() ? source.snapshot().snapshot_id() : source.volume().volume_id();
      TRY(require_field(order.source_id, "ID in its volume_content_source"));
    }
    // Backup tools restore with other access modes than the source has, so those must not choose the protocol.
    VolumeParameters inherited = order.parameters;
    if (!inherited.protocol) inherited.protocol = order.source_protocol();
    TRY(order.protocol, inherited.choose_protocol(order.capabilities));
    return order;
  }

  std::optional<Protocol> source_protocol() const {
    if (const auto snapshot = SnapshotHandle::parse(source_id)) return snapshot->holder.protocol;
    if (const auto volume = VolumeHandle::parse(source_id)) return volume->protocol;
    return std::nullopt;
  }

  Result<void> check_fulfilled_by(const Resource& found) const {
    std::string difference;
    if (found.label(kNameLabel) != request.name()) {
      difference = "it was not created for this name";
    } else if (found.label(kSourceLabel) != source_id) {
      difference = "it has another source";
    } else if (!capacity.allows(final_bytes(found))) {
      difference = fmt::format("it has {} bytes", final_bytes(found));
    } else if (const Result<void> met = parameters.check_met_by(found, capabilities); !met) {
      difference = met.error().message();
    } else {
      return {};
    }
    return Error(Errc::already_exists, fmt::format("'{}' exists already, but {}", found.handle.name, difference));
  }

  Result<void> check_can_clone(const Resource& source) const {
    if (source.handle.protocol != protocol) {
      return Error(Errc::invalid_argument,
                   "NVMe and NFS volumes can't be made from one another: use the StorageClass of the source");
    }
    if (protocol == Protocol::nfs) return {};  // A copy may be in any pool.
    const Result<void> met = parameters.check_met_by(source, capabilities);
    if (met) return {};
    return Error(Errc::invalid_argument,
                 met.error().message() + ", which a clone inherits: use the StorageClass of the source");
  }
};

Result<v1::CreateVolumeResponse> ControllerService::create_volume(const v1::CreateVolumeRequest& request) {
  TRY(const VolumeOrder order, VolumeOrder::parse(request));
  const std::string name = name_of_volume(options_.prefix, request.name());
  TRY(const auto guard, locks_.lock(name));
  // Before the source is looked for, because that may have been deleted since the first attempt.
  Result<Resource> found = cluster_.find_named(Protocol::nvme, name);
  if (found.code() == Errc::not_found) found = cluster_.find_named(Protocol::nfs, name);
  if (found.code() == Errc::not_found) found = create_resource(order);
  if (!found) return found.error();
  TRY(order.check_fulfilled_by(*found));
  TRY(const Resource volume, complete_creation(*std::move(found)));

  v1::CreateVolumeResponse response;
  response.mutable_volume()->set_volume_id(volume.handle.to_string());
  response.mutable_volume()->set_capacity_bytes(static_cast<int64_t>(volume.bytes));
  if (request.has_volume_content_source())
    *response.mutable_volume()->mutable_content_source() = request.volume_content_source();
  return response;
}

Result<Resource> ControllerService::find_source(const v1::VolumeContentSource& source) {
  if (!source.has_snapshot()) return find_volume(source.volume().volume_id());
  TRY(const SnapshotHandle snapshot, SnapshotHandle::parse(source.snapshot().snapshot_id()));
  return find_snapshot(snapshot);
}

Result<Resource> ControllerService::create_resource(const VolumeOrder& order) {
  NewResource wanted{.protocol = order.protocol,
                     .name = name_of_volume(options_.prefix, order.request.name()),
                     .pool = order.parameters.pool,
                     .block_bytes = order.parameters.block_bytes.value_or(kDefaultBlockBytes),
                     .width = order.parameters.width,
                     .labels = order.parameters.labels};
  bool defers_quota = false;
  if (order.source_id.empty()) {
    TRY(wanted.bytes, order.capacity.choose(order.protocol == Protocol::nfs ? 1 : wanted.block_bytes));
    if (order.protocol == Protocol::nvme) wanted.labels[kUnusedLabel] = "true";
  } else {
    TRY(const Resource source, find_source(order.request.volume_content_source()));
    TRY(order.check_can_clone(source));
    // A file system may have been expanded since its snapshot.
    const bool restores_files = order.protocol == Protocol::nfs && order.request.volume_content_source().has_snapshot();
    const bool has_size = order.request.capacity_range().required_bytes() > 0;
    TRY(wanted.bytes, order.capacity.choose(source.block_bytes, restores_files && has_size ? 0 : source.bytes));
    if (order.protocol == Protocol::nvme) wanted.source = source.handle;
    if (order.protocol == Protocol::nfs) {
      const auto snapshot = SnapshotHandle::parse(order.source_id);
      const uint64_t quota = snapshot ? quota_at_snapshot(source, snapshot->name) : source.bytes;
      defers_quota = quota != 0 && quota <= wanted.bytes;
    }
    wanted.labels[kSourceLabel] = order.source_id;
    if (source.labels.contains(kFirstUseLabel)) wanted.labels[kFirstUseLabel] = source.label(kFirstUseLabel);
  }
  // The claim's events are where its user looks for the reason.
  if (order.protocol == Protocol::nfs) TRY(nfs_servers());
  wanted.labels[kNameLabel] = order.request.name();
  wanted.labels[kBytesLabel] = std::to_string(wanted.bytes);
  // Concurrent writers can exceed a quota, so a copy that is as large as its source gets its own when it is complete.
  if (defers_quota) wanted.bytes = 0;
  Result<Resource> created = cluster_.create(wanted);
  // NOT_FOUND would mean the source.
  if (created.code() == Errc::not_found && !wanted.source)
    return Error(Errc::invalid_argument, created.error().message());
  return created;
}

Result<Resource> ControllerService::complete_creation(Resource resource) {
  for (const std::string& network : resource.exports) {
    if (is_loopback_export(network)) TRY(cluster_.revoke_network(resource.handle, network));
  }
  if (resource.handle.protocol == Protocol::nfs && resource.labels.contains(kSourceLabel))
    TRY(copy_from_source(cluster_, resource));
  if (resource.bytes < final_bytes(resource)) return cluster_.grow(resource.handle, final_bytes(resource));
  return resource;
}

Result<v1::Empty> ControllerService::delete_volume(const v1::DeleteVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  const Result<Resource> volume = find_volume(request.volume_id());
  if (volume.code() == Errc::not_found) {
    // A file system that its pool has lost still has its name.
    const Result<VolumeHandle> handle = VolumeHandle::parse(request.volume_id());
    if (handle && handle->protocol == Protocol::nfs) TRY(cluster_.remove_lost_file_system(*handle));
    return v1::Empty();
  }
  if (!volume) return volume.error();
  const Result<void> deletable =
      volume->handle.protocol == Protocol::nfs ? announce_deletion(cluster_, *volume) : check_deletable(*volume);
  if (deletable.code() == Errc::not_found) return v1::Empty();
  TRY(deletable);
  TRY(cluster_.remove(volume->handle));
  return v1::Empty();
}

Result<v1::ControllerExpandVolumeResponse> ControllerService::expand_volume(
    const v1::ControllerExpandVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  if (!request.has_capacity_range()) TRY(require_field("", "capacity_range"));
  TRY(const Capacity capacity, Capacity::parse(request.capacity_range()));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  TRY(const Resource volume, find_volume(request.volume_id()));
  if (request.has_volume_capability()) {
    TRY(const Capability capability, Capability::parse(request.volume_capability()));
    TRY(capability.check_served_by(volume.handle.protocol));
  }
  TRY(const uint64_t bytes, capacity.choose(volume.block_bytes, volume.bytes));
  // A file system without a quota is large enough.
  if (volume.bytes != 0 && volume.bytes < bytes) {
    TRY(cluster_.set_labels(volume.handle, record_quota(volume)));
    TRY(cluster_.grow(volume.handle, bytes));
  }
  v1::ControllerExpandVolumeResponse response;
  response.set_capacity_bytes(static_cast<int64_t>(bytes));
  response.set_node_expansion_required(volume.handle.protocol == Protocol::nvme);
  return response;
}

}  // namespace cairn::csi
