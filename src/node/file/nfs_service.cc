#include "node/file/nfs_service.h"

#include "gateway/smb/unix_groups.h"
#include "node/network/listen_error.h"

namespace cairn::node {
namespace {

nfs::v4::DelegationPolicy delegation_policy_of(const NodeSettings& settings) {
  using Policy = nfs::v4::DelegationPolicy;
  if (settings.nfs_delegations == "requested") return Policy::requested;
  return settings.nfs_delegations == "on" ? Policy::on : Policy::off;
}

nfs::nlm::ReleasePolicy release_policy_of(const NodeSettings& settings) {
  return settings.nfs_nlm_release == "manual" ? nfs::nlm::ReleasePolicy::manual : nfs::nlm::ReleasePolicy::restart;
}

nfs::GroupCache::Source cluster_groups_of(StorageNode& storage) {
  const auto lookup = std::make_shared<smb::GidLookup>(storage.files(), storage.objects().directory());
  return [lookup](uint32_t uid, client::CallContext context) { return lookup->gids_of(uid, context); };
}

}  // namespace

NfsService::NfsService(const NodeContext& node, NfsPort& port, SmbService& smb)
    : node_(node),
      port_(port),
      smb_(smb),
      fronts_(node.parts.make_each([this](Part& part) { return make_front(part); })) {}

std::unique_ptr<Front<nfs::Server>> NfsService::make_front(Part& part) const {
  return std::make_unique<Front<nfs::Server>>(
      part.reactor(),
      nfs::Server::Context{
          part.reactor(), part.pool(), part.registry(), part.storage().alarms(), part.storage().files(),
          node_.wall_clock, part.lease_clock(), node_.directory.identity().cluster_id, node_.settings.nfs_lease,
          delegation_policy_of(node_.settings), part.index(), node_.parts.count(),
          [this, &part] { return port_.renew_now(node_.helpers, part.reactor()); }, release_policy_of(node_.settings),
          node_.settings.nfs_unstable_writes == "on", &part.zero_copy(), cluster_groups_of(part.storage())});
}

Task<Result<void>> NfsService::start() {
  const Address& at = port_.address();
  if (!at.valid()) co_return Result<void>();
  // In the order of the reactors, on which the steering of connections relies.
  const Result<void> opened = co_await node_.parts.try_each([&](Part& part) { return fronts_.of(part).open(at); });
  if (!opened) co_return listen_error(opened.error(), Service::nfs, at);
  floating_.emplace(node_.home(), node_.storage(), node_.wall_clock, node_.id(), at).start();
  CO_TRY(co_await node_.blocking([this] { return port_.announce(node_.settings, node_.parts.count()); }));
  fronts_.first().server().start_node_services(at, port_.needs_port_mapper());
  node_.endpoints["nfs"] = at.to_string();
  co_return Result<void>();
}

Task<void> NfsService::drain() {
  co_await node_.blocking([this] { port_.withdraw(); });
  // Clients return their delegations through the floating addresses.
  co_await node_.parts.in_parallel([this](Part& part) { return fronts_.of(part).server().recall_delegations(); });
  // SMB clients must see their connections close, and find their locks released at the address's next node.
  co_await smb_.wait_until_drained();
  if (floating_) co_await floating_->stop();
  co_await node_.parts.in_parallel([this](Part& part) { return fronts_.of(part).close(node_.settings.stop_timeout); });
}

Task<Result<void>> NfsService::check_floating_address(Address address) {
  if (!floating_) co_return Error(Errc::invalid_argument, "this node serves no NFS, and so holds no floating address");
  co_return co_await floating_->check(address);
}

}  // namespace cairn::node
