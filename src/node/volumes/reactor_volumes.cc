#include "node/volumes/reactor_volumes.h"

#include <utility>

namespace cairn::node {

ReactorVolumes::ReactorVolumes(const Context& context)
    : reactor_(context.part.reactor()),
      first_(context.first),
      control_(context.control),
      client_(
          context.direct, context.leased, context.direct.map(), context.part.key_ring(),
          [this](Id128 name) { first_.reactor().post_from_any_thread([this, name] { control_.retire_name(name); }); }),
      voider_(reactor_, client_),
      host_({reactor_, client_, context.part.pool(), *this, context.doubts, context.fronts.write_order, context.node,
             &voider_}),
      front_(context.fronts, context.part, host_) {
  context.fronts.nvmf.set_reactor(context.part.index(), reactor_);
}

Task<void> ReactorVolumes::close() {
  host_.close();
  co_await voider_.close();
  co_await client_.close();
}

Task<Result<void>> ReactorVolumes::reserve(Id128 volume, block::ReservationCommand command,
                                           client::CallContext context) {
  // A token belongs to its thread, so the deadline alone goes with the command.
  return first_.ask(reactor_, &VolumeControl::reserve, &control_, volume, std::move(command), context.deadline);
}

Task<Result<void>> ReactorVolumes::join_family(Id128 volume, Id128 relative, client::CallContext context) {
  return first_.ask(reactor_, &VolumeControl::join_family, &control_, volume, relative, context.deadline);
}

}  // namespace cairn::node
