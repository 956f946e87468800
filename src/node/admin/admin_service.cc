#include "node/admin/admin_service.h"

#include <string>
#include <utility>

#include "node/network/listen_error.h"
#include "restore/configuration_backup.h"

namespace cairn::node {
namespace {

http::Options admin_http_options() {
  http::Options options;
  options.metrics_label = "listener=\"admin\"";
  options.max_connections = 256;
  return options;
}

restore::Services restore_services(const admin::Api::Context& api) {
  return {.clock = api.clock,
          .wall_clock = api.wall_clock,
          .rng = api.rng,
          .client = api.client,
          .objects = api.objects,
          .volumes = api.node.volumes(),
          .health = [&view = api.node] { return view.cluster().health(); },
          .files = api.files,
          .smb = api.node.smb(),
          .backups = api.backups};
}

}  // namespace

AdminService::AdminService(const Context& context, const NodeContext& node, Part& part)
    : node_(node),
      address_(context.address),
      view_(node, context.settings, context.started, context.devices, context.cluster, context.volumes.manager(),
            context.smb.server(), context.backups.manager(), stopping_.token()),
      relay_(part.storage(), part.registry(), part.keys(), node.id()),
      passwords_(part.reactor(), part.rng()),
      api_context_({view_,
                    part.storage().objects(),
                    part.reactor(),
                    node.wall_clock,
                    part.rng(),
                    part.storage().client(),
                    &context.volumes,
                    &part.storage().files(),
                    [&nfs = context.nfs] { return nfs.address(); },
                    [&nfs = context.nfs](Address address) { return nfs.check_floating_address(address); },
                    &relay_,
                    &context.monitor,
                    stopping_.token(),
                    &context.backups.manager(),
                    &part.remotes(),
                    &context.rotator,
                    &context.audit,
                    &context.directories,
                    &context.web.front_of(part).federation(),
                    &passwords_}),
      api_(api_context_, node.directory.admin_token()),
      console_({.api = api_,
                .rng = part.rng(),
                .assets = admin::console_assets(),
                .objects = {part.reactor(), node.wall_clock, part.storage().objects(), context.web.front_of(part).s3(),
                            node.settings.s3_region},
                .federation = context.web.front_of(part).federation(),
                .s3_address = [&web = context.web] { return web.address().to_string(); },
                .s3_public_host = node.settings.s3_public_hosts.empty() ? "" : node.settings.s3_public_hosts.front(),
                .admin_address = [this] { return address_.to_string(); }}),
      handler_(api_, console_),
      front_(part.reactor(), http::Server::Context{part.reactor(), part.pool(), part.registry(), node.wall_clock},
             admin_http_options(), handler_),
      configuration_(
          restore::make_configuration_driver(context.backups.manager().environment(), restore_services(api_context_))),
      restorer_(
          restore::make_cluster_restorer(context.backups.manager().environment(), restore_services(api_context_))) {
  context.backups.set_configuration(*configuration_, *restorer_);
  context.web.front_of(part).share_certificate_with(front_.server());
  context.secrets.send_admin_tokens_to(
      [this](std::string own, std::string other) { api_.set_admin_tokens(std::move(own), std::move(other)); });
  context.volumes.handle_forwarded_with([this](std::string bytes) { return api_.answer_forwarded(std::move(bytes)); });
}

Task<Result<void>> AdminService::start() {
  node_.endpoints["admin"] = address_.to_string();
  relay_.open([this](std::string bytes) { return api_.answer_forwarded(std::move(bytes)); });
  if (auto opened = front_.open(address_); !opened) co_return listen_error(opened.error(), Service::admin, address_);
  stopping_.spawn(&AdminView::follow_requested_scrubs, &view_);
  co_return Result<void>();
}

Task<void> AdminService::drain() {
  stopping_.spawn(&AdminService::cancel_requests_after_timeout, this);
  co_return;
}

Task<void> AdminService::cancel_requests_after_timeout() {
  if (co_await node_.home().sleep(node_.settings.stop_timeout, stopping_.token())) stopping_.cancel(Errc::closed);
}

Task<void> AdminService::stop() {
  co_await relay_.close();
  co_await front_.close(node_.settings.stop_timeout);
  co_await stopping_.close();
}

}  // namespace cairn::node
