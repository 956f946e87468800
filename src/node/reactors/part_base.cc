#include "node/reactors/part_base.h"

#include <utility>

#include "base/log.h"
#include "node/machine/resources.h"
#include "srpc/verbs/system_connection_manager.h"
#include "srpc/verbs/system_verbs.h"

namespace cairn::node {

Platform::Platform(const NodeSettings& its_settings, mem::Arena memory, uint32_t reactor_count)
    : settings(its_settings),
      reactors(reactor_count),
      arena(std::move(memory)),
      numa(NumaPlacement::of_machine(settings, reactors)),
      connection_manager(srpc::rdma::system_connection_manager()),
      verbs(srpc::rdma::system_verbs()) {
  numa.move(arena);
  rails = open_srpc_rails(settings, *verbs, arena);
}

Result<PartBase::Core> PartBase::Core::create(const Platform& platform, uint32_t index) {
  const std::string& name = platform.settings.mode;
  const Mode idle_mode = name == "economy" ? Mode::economy : Mode::automatic;
  const Mode mode = name == "performance" ? Mode::performance : idle_mode;
  Core core{.index = index, .memory = platform.arena.part(index, platform.reactors)};
  TRY(core.reactor, Reactor::create({.index = index, .mode = mode, .rng = *core.rng, .registry = *core.registry}));
  // Its disk requests then don't look up the pages of its memory each time.
  if (const auto registered = core.reactor->ring().register_memory(core.memory); !registered) {
    LOG(info, "disk I/O uses slightly more CPU without registered buffers: {} (set LimitMEMLOCK=infinity in the unit)",
        registered.error().to_string());
  }
  return core;
}

PartBase::PartBase(const Platform& platform, Core core, std::optional<srpc::KeyRing> keys, Id128 node)
    : core_(std::move(core)),
      worker_(std::move(core_.reactor)),
      pool_(reactor(), registry(), core_.memory, reserve_of(core_.memory.size()), reserve_of(core_.memory.size())),
      home_mail_(reactor(), pool_),
      zero_copy_(pool_, registry(), {.enabled = platform.settings.memory_zero_copy == "auto"}),
      keys_(std::move(keys)),
      transports_({.reactor = reactor(),
                   .registry = registry(),
                   .pool = pool_,
                   .arena = platform.arena,
                   .settings = platform.settings,
                   .keys = key_ring(),
                   .rails = &platform.rails,
                   .connection_manager = platform.connection_manager.get(),
                   .node = node,
                   .poll_group = static_cast<uint16_t>(index())}) {}

}  // namespace cairn::node
