#include "scenarios/guests/sim_daemon.h"

namespace cairn::scenarios {

SimDaemon::SimDaemon(ClusterWorld& world, mem::Pool& pool, SimLoop& loop, const block::DirectClient& own)
    : world_(world),
      network_(loop),
      address_(world.net.add_node(loop, pool, network_)),
      connectors_(world.net, address_),
      client_({loop, registry_, pool, connectors_, Id128::random(world.rng)}, world.map),
      session_({loop, registry_, metrics_, pool, connectors_, nullptr, client_}, own),
      requests_(loop) {}

void SimDaemon::hold_up(Duration time) {
  for (const auto& machine : world_.machines) world_.net.hold_up(address_, machine->address(), world_.sim.now() + time);
}

void SimDaemon::kill() {
  killed_ = true;
  world_.net.break_connections(address_);
  set_unplugged(true);
  requests_.cancel();
}

Task<void> SimDaemon::close() {
  requests_.cancel();
  co_await session_.leave();
  co_await requests_.join();
  co_await session_.close();
  co_await client_.close();
  co_await network_.close();
}

}  // namespace cairn::scenarios
