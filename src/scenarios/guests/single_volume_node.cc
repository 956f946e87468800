#include "scenarios/guests/single_volume_node.h"

namespace cairn::scenarios {

SingleVolumeNode::SingleVolumeNode(ClusterWorld& world, ClusterMachine& machine)
    : server_(machine.node().server()),
      manager_({machine.loop(), machine.client(), machine.pool(), world.wall_clock(), *this}),
      service_({.loop = machine.loop(),
                .client = machine.client(),
                .pool = machine.pool(),
                .map = [&machine] { return machine.map().encode(); },
                .serve_until = [this](Id128 client, Time until) { return serve_until(client, until); },
                .expel = [this](Id128 client) { return server_.expel(client); },
                .rejoin_time =
                    world.input.sabotage == Sabotage::no_time_to_rejoin ? Duration{} : block::Takeovers::kRejoinTime}) {
  service_.register_with(server_);
  service_.open(manager_);
  const Result<void> started =
      world.sim.run(machine.loop(), &block::VolumeManager::start, &manager_, client::CallContext{});
  world.check.that(started.has_value(), "the node can't read the volume catalog");
}

Task<void> SingleVolumeNode::close() {
  manager_.cancel();
  co_await service_.close();
  co_await manager_.stop();
}

}  // namespace cairn::scenarios
