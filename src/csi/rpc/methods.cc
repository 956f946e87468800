#include "csi/rpc/methods.h"

#include <memory>
#include <utility>

#include "base/log.h"
#include "base/printable.h"
#include "csi/controller/controller_service.h"
#include "csi/node/node_service.h"
#include "csi/rpc/messages.h"
#include "version/build_version.h"

namespace cairn::csi {
namespace {

class IdentityService {
 public:
  explicit IdentityService(std::string driver_name) : driver_name_(std::move(driver_name)) {}

  Result<v1::GetPluginInfoResponse> info(const v1::Empty& /*request*/) {
    v1::GetPluginInfoResponse response;
    response.set_name(driver_name_);
    response.set_vendor_version(std::string(build_version()));
    return response;
  }

  // These describe the driver as a whole, also when a node is asked.
  Result<v1::GetPluginCapabilitiesResponse> capabilities(const v1::Empty& /*request*/) {
    v1::GetPluginCapabilitiesResponse response;
    response.add_capabilities()->mutable_service()->set_type(v1::PluginCapability::Service::CONTROLLER_SERVICE);
    response.add_capabilities()->mutable_volume_expansion()->set_type(v1::PluginCapability::VolumeExpansion::ONLINE);
    return response;
  }

  // The sidecars exit when a probe fails, which would not help during an outage of Cairn.
  Result<v1::ProbeResponse> probe(const v1::Empty& /*request*/) {
    v1::ProbeResponse response;
    response.mutable_ready()->set_value(true);
    return response;
  }

 private:
  std::string driver_name_;
};

// A whole request is never logged, because mount options may be secret.
template <typename Request>
std::string subject_of(const Request& request) {
  std::string subject;
  if constexpr (requires { request.name(); }) subject += " " + request.name();
  if constexpr (requires { request.volume_id(); }) subject += " " + request.volume_id();
  if constexpr (requires { request.snapshot_id(); }) subject += " " + request.snapshot_id();
  if constexpr (requires { request.node_id(); }) subject += " " + request.node_id();
  return subject;
}

template <typename Request>
Result<Request> parse_request(const std::string& bytes) {
  Request request;
  if (!request.ParseFromString(bytes)) return Error(Errc::invalid_argument, "the request is not a valid CSI message");
  // A response that repeats part of the request must not confirm fields of a later specification.
  request.DiscardUnknownFields();
  if constexpr (requires { request.secrets(); }) {
    if (!request.secrets().empty()) {
      return Error(Errc::invalid_argument,
                   "the driver takes no secrets in requests: remove the secret parameters from the class, and pass "
                   "--token-file and --nvme-secret-file to the driver");
    }
  }
  return request;
}

enum class Effect : uint8_t { reads, changes };

void log_outcome(std::string_view name, Effect effect, std::string_view subject, const Error* error) {
  if (error != nullptr) {
    LOG(warn, "{}{}: {}", name, printable(subject), printable(error->to_string()));
  } else if (effect == Effect::changes) {
    LOG(info, "{}{}: done", name, printable(subject));
  }
}

template <typename Service>
class MethodAdder {
 public:
  MethodAdder(Methods& methods, std::string name, std::shared_ptr<Service> service)
      : methods_(methods), name_(std::move(name)), service_(std::move(service)) {}

  template <typename Request, typename Response>
  void operator()(const char* name, Result<Response> (Service::*serve)(const Request&), Effect effect = Effect::reads) {
    methods_[fmt::format("/csi.v1.{}/{}", name_, name)] = [service = service_, name, serve,
                                                           effect](const std::string& bytes) -> Result<std::string> {
      TRY(const Request request, parse_request<Request>(bytes));
      const Result<Response> response = (*service.*serve)(request);
      log_outcome(name, effect, subject_of(request), response ? nullptr : &response.error());
      if (!response) return response.error();
      return response->SerializeAsString();
    };
  }

 private:
  Methods& methods_;
  std::string name_;
  std::shared_ptr<Service> service_;
};

Methods identity_methods(const std::string& driver_name) {
  Methods methods;
  MethodAdder add(methods, "Identity", std::make_shared<IdentityService>(driver_name));
  add("GetPluginInfo", &IdentityService::info);
  add("GetPluginCapabilities", &IdentityService::capabilities);
  add("Probe", &IdentityService::probe);
  return methods;
}

}  // namespace

Methods controller_methods(const ControllerOptions& options) {
  Methods methods = identity_methods(options.driver_name);
  MethodAdder add(methods, "Controller", std::make_shared<ControllerService>(options));
  add("ControllerGetCapabilities", &ControllerService::capabilities);
  add("CreateVolume", &ControllerService::create_volume, Effect::changes);
  add("DeleteVolume", &ControllerService::delete_volume, Effect::changes);
  add("ControllerExpandVolume", &ControllerService::expand_volume, Effect::changes);
  add("ControllerPublishVolume", &ControllerService::publish_volume, Effect::changes);
  add("ControllerUnpublishVolume", &ControllerService::unpublish_volume, Effect::changes);
  add("CreateSnapshot", &ControllerService::create_snapshot, Effect::changes);
  add("DeleteSnapshot", &ControllerService::delete_snapshot, Effect::changes);
  add("ListSnapshots", &ControllerService::list_snapshots);
  add("ListVolumes", &ControllerService::list_volumes);
  add("ValidateVolumeCapabilities", &ControllerService::validate_capabilities);
  add("GetCapacity", &ControllerService::capacity);
  return methods;
}

Methods node_methods(const NodeOptions& options) {
  Methods methods = identity_methods(options.driver_name);
  MethodAdder add(methods, "Node", std::make_shared<NodeService>(options));
  add("NodeGetCapabilities", &NodeService::capabilities);
  add("NodeGetInfo", &NodeService::info);
  add("NodeStageVolume", &NodeService::stage_volume, Effect::changes);
  add("NodeUnstageVolume", &NodeService::unstage_volume, Effect::changes);
  add("NodePublishVolume", &NodeService::publish_volume, Effect::changes);
  add("NodeUnpublishVolume", &NodeService::unpublish_volume, Effect::changes);
  add("NodeExpandVolume", &NodeService::expand_volume, Effect::changes);
  add("NodeGetVolumeStats", &NodeService::volume_stats);
  return methods;
}

}  // namespace cairn::csi
