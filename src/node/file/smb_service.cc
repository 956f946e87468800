#include "node/file/smb_service.h"

#include <string>

#include "base/health_codes.h"

namespace cairn::node {
namespace {

smb::Server::Context smb_context_of(Part& part) {
  StorageNode& storage = part.storage();
  return {part.reactor(), storage.files(), storage.objects().directory(),
          [&storage]() -> const auto& { return storage.groups().map(); }};
}

smb::Server::Options smb_options_of(const NodeContext& node, const SmbPort& port, const Address& srpc) {
  smb::Server::Options options = port.options();
  options.data_directory = node.directory.absolute_path();
  options.node = node.id();
  options.srpc_address = srpc;
  return options;
}

}  // namespace

SmbService::SmbService(const NodeContext& node, ClusterAgent& cluster, const SmbPort& port, const Address& srpc)
    : node_(node),
      port_(port),
      server_(smb_context_of(node.parts.first()), smb_options_of(node, port, srpc)),
      drained_(node.home()) {
  cluster.add_health_source([this](cluster::NodeReport& report) { add_health(report); });
}

Task<Result<void>> SmbService::start() {
  if (port_.is_usable()) node_.endpoints["smb"] = server_.address().to_string();
  return server_.start();
}

Task<void> SmbService::drain() {
  (void)co_await server_.stop();
  drained_.set();
}

void SmbService::add_health(cluster::NodeReport& report) const {
  if (server_.status().controller == smb::ControllerState::failed) {
    report.alarms.push_back({.code = health_code::kSmbDomainFailed,
                             .what = smb::kControllerAdvice,
                             .danger = "users of the domain may be unable to log in to SMB through that node",
                             .cure = "remove the cause; winbind keeps trying"});
  }
  const std::string& problem = server_.status().problem;
  if (!node_.serving.load() || problem.empty()) return;
  report.alarms.push_back({.code = health_code::kSmbFailed,
                           .what = "SMB has failed: " + problem,
                           .danger = "SMB clients can't use shares through that node; no data is at risk",
                           .cure = "remove the cause; the node keeps trying to start Samba"});
}

}  // namespace cairn::node
