// The controller's calls that change nothing.
#include <fmt/core.h>

#include <map>

#include "csi/common/capacity.h"
#include "csi/controller/controller_service.h"
#include "csi/controller/pages.h"
#include "csi/controller/parameters.h"

namespace cairn::csi {
namespace {

Result<void> check_usable(const Resource& volume, const v1::ValidateVolumeCapabilitiesRequest& request) {
  TRY(const Capabilities capabilities, parse_capabilities(request.volume_capabilities()));
  TRY(const VolumeParameters parameters, VolumeParameters::parse(request.parameters()));
  TRY(check_no_mutable_parameters(request.mutable_parameters()));
  TRY(check_volume_context(request.volume_context()));
  return parameters.check_met_by(volume, capabilities);
}

}  // namespace

Result<Resource> ControllerService::find_volume(const std::string& volume_id) {
  TRY(const VolumeHandle handle, VolumeHandle::parse(volume_id));
  TRY(Resource volume, cluster_.find(handle));
  if (!volume.is_snapshot()) return volume;
  return Error(Errc::not_found, fmt::format("'{}' is a snapshot: create a volume from it", volume.handle.name));
}

Result<std::vector<Resource>> ControllerService::list_resources() {
  TRY(std::vector<Resource> all, cluster_.list(Protocol::nvme, options_.prefix));
  TRY(const std::vector<Resource> file_systems, cluster_.list(Protocol::nfs, options_.prefix));
  all.insert(all.end(), file_systems.begin(), file_systems.end());
  return all;
}

Result<v1::ControllerGetCapabilitiesResponse> ControllerService::capabilities(const v1::Empty& /*request*/) {
  using Rpc = v1::ControllerServiceCapability::RPC;
  v1::ControllerGetCapabilitiesResponse response;
  for (const Rpc::Type type : {Rpc::CREATE_DELETE_VOLUME, Rpc::PUBLISH_UNPUBLISH_VOLUME, Rpc::LIST_VOLUMES,
                               Rpc::GET_CAPACITY, Rpc::CREATE_DELETE_SNAPSHOT, Rpc::LIST_SNAPSHOTS, Rpc::CLONE_VOLUME,
                               Rpc::EXPAND_VOLUME, Rpc::SINGLE_NODE_MULTI_WRITER}) {
    response.add_capabilities()->mutable_rpc()->set_type(type);
  }
  return response;
}

Result<v1::ValidateVolumeCapabilitiesResponse> ControllerService::validate_capabilities(
    const v1::ValidateVolumeCapabilitiesRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  if (request.volume_capabilities().empty()) TRY(require_field("", "volume_capabilities"));
  TRY(const Resource volume, find_volume(request.volume_id()));
  v1::ValidateVolumeCapabilitiesResponse response;
  if (const Result<void> usable = check_usable(volume, request); !usable) {
    response.set_message(usable.error().message());
    return response;
  }
  *response.mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
  *response.mutable_confirmed()->mutable_volume_context() = request.volume_context();
  *response.mutable_confirmed()->mutable_parameters() = request.parameters();
  return response;
}

Result<v1::ListVolumesResponse> ControllerService::list_volumes(const v1::ListVolumesRequest& request) {
  TRY(const std::vector<Resource> all, list_resources());
  std::map<std::string, const Resource*> by_id;
  for (const Resource& resource : all) {
    if (!resource.is_snapshot()) by_id[resource.handle.to_string()] = &resource;
  }
  v1::ListVolumesResponse response;
  const auto add = [&response](const Resource* resource) {
    v1::Volume& volume = *response.add_entries()->mutable_volume();
    volume.set_volume_id(resource->handle.to_string());
    volume.set_capacity_bytes(static_cast<int64_t>(resource->bytes));
  };
  TRY(*response.mutable_next_token(), take_page(request, by_id, add));
  return response;
}

Result<v1::GetCapacityResponse> ControllerService::capacity(const v1::GetCapacityRequest& request) {
  if (!request.accessible_topology().segments().empty())
    return Error(Errc::invalid_argument, "the driver has no topology: every node can reach every volume");
  TRY(const VolumeParameters parameters, VolumeParameters::parse(request.parameters()));
  v1::GetCapacityResponse response;
  // The provisioner asks with a capability whose access mode is unknown.
  Capabilities capabilities;
  for (const v1::VolumeCapability& message : request.volume_capabilities()) {
    if (message.access_mode().mode() == v1::VolumeCapability::AccessMode::UNKNOWN) continue;
    TRY(capabilities.emplace_back(), Capability::parse(message));
  }
  if (!parameters.choose_protocol(capabilities)) return response;
  TRY(const uint64_t bytes, cluster_.available_bytes(parameters.pool));
  response.set_available_capacity(static_cast<int64_t>(bytes));
  // Volumes are thin, and may be larger than the pool.
  response.mutable_maximum_volume_size()->set_value(kMaxCapacityBytes);
  return response;
}

}  // namespace cairn::csi
