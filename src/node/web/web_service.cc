#include "node/web/web_service.h"

#include "node/network/listen_error.h"

namespace cairn::node {

WebService::WebService(const NodeContext& node, WebFront::Shared& shared, const Address& address)
    : node_(node), address_(address), fronts_(node.parts.make_each([&](Part& part) {
        return std::make_unique<WebFront>(WebFront::Context{.shared = shared,
                                                            .settings = node.settings,
                                                            .reactor = part.reactor(),
                                                            .pool = part.pool(),
                                                            .zero_copy = part.zero_copy(),
                                                            .registry = part.registry(),
                                                            .wall_clock = node.wall_clock,
                                                            .store = part.storage().objects(),
                                                            .alarms = part.storage().alarms(),
                                                            .first = part.index() == 0});
      })) {}

Task<Result<void>> WebService::start() {
  const Result<void> opened =
      co_await node_.parts.try_each([this](Part& part) { return fronts_.of(part).open(address_); });
  if (!opened) co_return listen_error(opened.error(), Service::s3, address_);
  node_.endpoints["s3"] = address_.to_string();
  node_.endpoints["swift"] = address_.to_string();
  co_return Result<void>();
}

Task<void> WebService::drain() {
  return node_.parts.in_parallel([this](Part& part) { return fronts_.of(part).close(node_.settings.stop_timeout); });
}

}  // namespace cairn::node
