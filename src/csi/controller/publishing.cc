// The controller gives a node access to a volume, and takes it away.
#include <fmt/core.h>

#include <algorithm>

#include "base/crc32c.h"
#include "csi/common/names.h"
#include "csi/common/text.h"
#include "csi/controller/controller_service.h"
#include "csi/controller/export_holders.h"
#include "csi/controller/parameters.h"
#include "reactor/network.h"

namespace cairn::csi {
namespace {

std::string network_of(const NodeHandle& node) { return node.address + (node.is_ipv6() ? "/128" : "/32"); }

bool is_host_export(const std::string& network) {
  return network.ends_with(network.contains(':') ? "/128" : "/32") && !is_loopback_export(network);
}

Result<void> require_no_wider_export(const Resource& file_system, const NodeHandle& node) {
  TRY(const Address address, Address::parse(node.address, 0));
  for (const std::string& network : file_system.exports) {
    if (network == network_of(node) || !Network::parse(network).value_or(Network()).contains(address)) continue;
    return Error(Errc::condition_failed,
                 fmt::format("file system '{0}' is exported to {1}, so unpublishing could not keep the node out: run "
                             "'cairn fs revoke {0} {1}'",
                             file_system.handle.name, network));
  }
  return {};
}

// The value of kFirstUseLabel. A volume that the driver did not create may have been written before any loss.
std::string loss_at_first_use(const Resource& volume, const VolumeContent& content) {
  if (volume.labels.contains(kFirstUseLabel)) return volume.label(kFirstUseLabel);
  const bool is_new = volume.labels.contains(kUnusedLabel) || volume.labels.contains(kSourceLabel);
  return std::to_string(is_new ? content.last_loss : 0);
}

bool is_unwritten(const Resource& volume, const VolumeContent& content) {
  if (!content.mapped_bytes) return volume.labels.contains(kUnusedLabel);
  return *content.mapped_bytes == 0 && loss_at_first_use(volume, content) == std::to_string(content.last_loss);
}

}  // namespace

Result<v1::ControllerPublishVolumeResponse> ControllerService::publish_volume(
    const v1::ControllerPublishVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  TRY(require_field(request.node_id(), "node_id"));
  TRY(const Capability capability, Capability::parse(request.volume_capability()));
  TRY(check_volume_context(request.volume_context()));
  if (request.readonly())
    return Error(Errc::invalid_argument, "the controller can't publish read-only: set readonly in NodePublishVolume");
  TRY(const NodeHandle node, NodeHandle::parse(request.node_id()));
  TRY(const auto guard, locks_.lock(request.volume_id()));
  TRY(const Resource volume, find_volume(request.volume_id()));
  TRY(capability.check_served_by(volume.handle.protocol));
  TRY(const PublishContext context, volume.handle.protocol == Protocol::nfs ? export_to(node, volume, capability)
                                                                            : attach_to(node, volume, capability));
  v1::ControllerPublishVolumeResponse response;
  context.store(*response.mutable_publish_context());
  return response;
}

Result<PublishContext> ControllerService::attach_to(const NodeHandle& node, const Resource& volume,
                                                    const Capability& capability) {
  const std::string name = name_of_target(options_.prefix, node.name);
  // Even a read-only mount replays the journal, and would lack committed data without that.
  const bool exclusive = !capability.multi_node || !capability.raw;
  // Cairn would refuse it, too, but each repetition would use up a namespace ID.
  if (exclusive && !volume.targets.empty() && std::ranges::count(volume.targets, name) == 0) {
    return Error(Errc::condition_failed,
                 fmt::format("volume '{}' is attached to target '{}', and its {} allows one node", volume.handle.name,
                             volume.targets.front(), capability.multi_node ? "file system" : "access mode"));
  }
  PublishContext context;
  context.writable = !capability.read_only;
  TRY(context.servers, cluster_.nvme_gateways());
  if (context.servers.empty()) {
    return Error(Errc::condition_failed,
                 "no gateway announces an NVMe address: set volumes.public_address on a single node that listens on "
                 "all addresses");
  }
  // The node can't tell that it is empty: a raw device has data anywhere, and a loss can take a file system's start.
  const bool is_first_use = !volume.labels.contains(kFirstUseLabel);
  VolumeContent content;
  if (!capability.raw || is_first_use) {
    TRY(content, cluster_.content_of(volume.handle));
  }
  context.may_format = !capability.raw && is_unwritten(volume, content);
  TRY(const std::string secret, read_optional_secret(options_.nvme_secret_file));
  TRY(const auto guard, locks_.lock("target " + name));
  TRY(const NodeTarget target, cluster_.ensure_target(name));
  // A node can't change the NQN of paths that are in use, so a target that allows the unscoped one keeps it.
  const std::string unscoped = NvmeIdentity::of(options_.driver_name, node.name).nqn;
  context.scoped_host = std::ranges::count(target.hosts, unscoped) == 0;
  const std::string host =
      context.scoped_host ? NvmeIdentity::scoped(options_.driver_name, node.name, target.nqn).nqn : unscoped;
  context.secret_id = target.secret_id;
  // A node that reconnects before it has the new secret loses its paths, and with them the volumes in use.
  if (target.volumes.empty() || std::ranges::count(target.hosts, host) == 0) {
    TRY(cluster_.allow_host(name, host, secret));
    context.secret_id = id_of_secret(secret);
  }
  context.subsystem = target.nqn;
  TRY(context.namespace_id, choose_namespace_id(target, volume));
  TRY(cluster_.attach(name, volume.handle, context.namespace_id, exclusive));
  // No node uses the volume before this call succeeds.
  if (is_first_use)
    TRY(cluster_.set_labels(volume.handle, {{kUnusedLabel, ""}, {kFirstUseLabel, loss_at_first_use(volume, content)}}));
  return context;
}

Result<uint32_t> ControllerService::choose_namespace_id(const NodeTarget& target, const Resource& volume) {
  for (const auto& [id, name] : target.volumes) {
    if (name == volume.handle.name) return id;
  }
  TRY(const uint32_t id, target.next_namespace_id());
  TRY(cluster_.set_last_namespace_id(target.name, id));
  return id;
}

Result<PublishContext> ControllerService::export_to(const NodeHandle& node, const Resource& file_system,
                                                    const Capability& capability) {
  const std::string& name = file_system.handle.name;
  for (const std::string& network : file_system.exports) {
    if (capability.multi_node || !is_host_export(network) || network == network_of(node)) continue;
    return Error(
        Errc::condition_failed,
        fmt::format("file system '{}' is published to {}, and its access mode allows one node", name, network));
  }
  ExportHolders holders(file_system);
  if (!capability.multi_node && holders.has_other_at_address_of(node)) {
    return Error(Errc::condition_failed,
                 fmt::format("file system '{}' is published to another node at {}, and its access mode allows one node",
                             name, node.address));
  }
  TRY(require_no_wider_export(file_system, node));
  TRY(std::vector<Address> servers, nfs_servers());
  std::erase_if(servers, [&node](const Address& server) { return server.is_ipv4() == node.is_ipv6(); });
  if (servers.empty()) {
    return Error(Errc::condition_failed,
                 fmt::format("no NFS server has an address of the same IP version as the node's, {}: set the node "
                             "service's --node-address to another",
                             node.address));
  }
  holders.add(node);
  TRY(cluster_.set_labels(file_system.handle, holders.changed_labels()));
  TRY(cluster_.allow_client(file_system.handle, node.address, capability.read_only));
  // File systems are spread over the addresses.
  Address server = servers[crc32c(name.data(), name.size()) % servers.size()];
  if (!options_.nfs_server && file_system.nfs_port != 0) server.set_port(file_system.nfs_port);
  PublishContext context{.servers = {server}};
  if (capability.read_only) context.writable = false;
  return context;
}

Result<std::vector<Address>> ControllerService::nfs_servers() {
  if (options_.nfs_server) return std::vector{*options_.nfs_server};
  TRY(std::vector<Address> floating, cluster_.floating_addresses());
  if (!floating.empty()) return floating;
  return Error(Errc::condition_failed,
               "NFS volumes need a server address: add a floating address with 'cairn address add', or name one with "
               "the controller's --nfs-server (nfsServer in the chart)");
}

Result<v1::Empty> ControllerService::unpublish_volume(const v1::ControllerUnpublishVolumeRequest& request) {
  TRY(require_field(request.volume_id(), "volume_id"));
  const Result<VolumeHandle> volume = VolumeHandle::parse(request.volume_id());
  const Result<NodeHandle> node = NodeHandle::parse(request.node_id());
  // These can never have been published.
  if (!volume || (!node && !request.node_id().empty())) return v1::Empty();
  TRY(const auto guard, locks_.lock(request.volume_id()));
  if (!node) {
    TRY(unpublish_everywhere(*volume));
  } else if (volume->protocol == Protocol::nfs) {
    TRY(revoke_from(*node, *volume));
  } else {
    // Also if it is not attached: an earlier attempt may have timed out with writes in flight.
    TRY(cluster_.detach(name_of_target(options_.prefix, node->name), *volume));
  }
  return v1::Empty();
}

Result<void> ControllerService::revoke_from(const NodeHandle& node, const VolumeHandle& file_system) {
  const Result<Resource> found = cluster_.find(file_system);
  if (found.code() == Errc::not_found) return {};
  if (!found) return found.error();
  ExportHolders holders(*found);
  if (!holders.has_other_at_address_of(node)) {
    if (std::ranges::count(found->exports, network_of(node)) > 0) TRY(require_no_wider_export(*found, node));
    TRY(cluster_.revoke_network(file_system, network_of(node)));
  }
  holders.remove(node);
  return cluster_.set_labels(file_system, holders.changed_labels());
}

Result<void> ControllerService::unpublish_everywhere(const VolumeHandle& volume) {
  const Result<Resource> found = cluster_.find(volume);
  if (found.code() == Errc::not_found) return {};
  if (!found) return found.error();
  for (const std::string& network : found->exports) {
    if (is_host_export(network)) TRY(cluster_.revoke_network(volume, network));
  }
  if (volume.protocol == Protocol::nfs) return {};
  const std::string prefix = prefix_of_targets(options_.prefix);
  std::vector<std::string> targets = found->targets;
  std::erase_if(targets, [&prefix](const std::string& target) { return !target.starts_with(prefix); });
  // A detach waits for the volume's writes whichever target it names, so one completes an attempt that timed out.
  if (targets.empty()) targets.push_back(prefix + "none");
  for (const std::string& target : targets) TRY(cluster_.detach(target, volume));
  return {};
}

}  // namespace cairn::csi
