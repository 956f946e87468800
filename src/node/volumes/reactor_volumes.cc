#include "node/volumes/reactor_volumes.h"

#include <utility>

namespace cairn::node {

ReactorVolumes::ReactorVolumes(Part& part, const Part::Shared& shared, VolumeFront::Shared& fronts,
                               VolumeControl& control)
    : reactor_(part.reactor()),
      control_(control),
      client_(
          part.storage().client(),
          {reactor_, part.registry(), part.pool(), part.storage().connectors(), shared.life, &part.storage().groups()},
          shared.map, &part.keys(), [&control](Id128 name) { control.retire_name(name); }),
      voider_(reactor_, client_),
      host_({reactor_, client_, part.pool(), *this, nullptr, fronts.write_order, shared.directory.identity().node_id,
             &voider_}),
      front_(fronts, part.index(), reactor_, part.pool(), part.zero_copy(), part.registry(), host_, part.rng()) {
  fronts.nvmf.set_reactor(part.index(), reactor_);
}

Task<void> ReactorVolumes::close() {
  host_.close();
  co_await voider_.close();
  co_await client_.close();
}

Task<Result<void>> ReactorVolumes::reserve(Id128 volume, block::ReservationCommand command,
                                           client::CallContext context) {
  return control_.reserve(reactor_, volume, std::move(command), context.deadline);
}

Task<Result<void>> ReactorVolumes::join_family(Id128 volume, Id128 relative, client::CallContext context) {
  return control_.join_family(reactor_, volume, relative, context.deadline);
}

}  // namespace cairn::node
