#include "node/client_keys/client_key_service.h"

#include <memory>

#include "base/assert.h"
#include "node/faults/lost_data.h"

namespace cairn::node {

ClientKeyService::ClientKeyService(const NodeContext& node)
    : parts_(node.parts), gates_(node.parts.make_each([this, &node](Part& part) {
        return std::make_unique<client_keys::Gate>(client_keys::Gate::Context{
            .server = part.storage().server(),
            .wall_clock = node.wall_clock,
            .files = part.storage().files(),
            .announced_layer = [this,
                                own = &part](Id128 volume) { return volumes_->host_of(*own).layer_number(volume); },
            .refusals =
                part.registry().counter("srpc_client_key_refusals_total", "Calls that their client key did not allow"),
            .alarm_lease = kLostDataLease,
            .alarm_time = kLostDataAlarmTime});
      })) {}

Task<Result<void>> ClientKeyService::start() {
  ASSERT(volumes_ != nullptr);
  co_await parts_.visit([this](Part& part) { gates_.of(part).start(); });
  co_return Result<void>{};
}

Task<void> ClientKeyService::stop() {
  co_await parts_.in_parallel([this](Part& part) { return gates_.of(part).close(); });
}

}  // namespace cairn::node
