#include "scenarios/operator/last_copy.h"

#include <algorithm>
#include <utility>

#include "control/sets.h"
#include "scenarios/cluster/latent_corruption.h"

namespace cairn::scenarios {
namespace {

// A volume's, so that the object store does not take it for an orphan.
engine::ChunkId last_copy_chunk() { return control::VersionedChunk{.family = 1, .version = 1}.id(); }

}  // namespace

Site::Bay LastCopy::bay_of(const control::ReplicaEntry& place) {
  const std::vector<Site::Bay> bays = site_.bays();
  return *std::ranges::find(bays, place.device, [](const Site::Bay& bay) { return bay.drive->id; });
}

void LastCopy::corrupt_stripe_around(const Site::Bay& intact) {
  const control::ClusterMap& map = site_.world.map;
  std::vector<engine::ChunkId> fragments = shard_on(*intact.machine, *intact.drive).list({}, 100);
  std::erase_if(fragments, [&](const engine::ChunkId& chunk) { return !map.code_of(control::pool_of(chunk)); });
  if (fragments.empty()) return;
  const engine::ChunkId own = fragments[site_.world.rng.below(fragments.size())];
  for (uint32_t position = 0, left = site_.layout.code.parity; left > 0; ++position) {
    if (position == control::position_of(own)) continue;
    const engine::ChunkId fragment = control::fragment_of(own, position);
    const Site::Bay bay = bay_of(map.find_group(map.group_of_chunk(fragment))->replicas.front());
    corrupt_silently(site_.world, *bay.machine, *bay.drive, fragment);
    --left;
  }
}

std::vector<Site::Bay> LastCopy::plant() {
  ClusterWorld& world = site_.world;
  ClusterMachine& writer = *site_.any_node();
  mem::Buf page = *writer.pool().try_alloc(engine::kPageBytes, mem::Purpose::internal);
  world.rng.fill(page.writable_bytes());
  const Result<void> written =
      world.sim.run(writer.loop(), &client::Client::chunk_write, &writer.client(), last_copy_chunk(), 0U,
                    mem::BufChain(std::move(page)), client::CallContext{.deadline = world.sim.now() + seconds(8)});
  world.check.that(written.has_value(), "a write fails in a healthy cluster");
  world.sim.run_for(seconds(1));
  std::vector<Site::Bay> holders;
  for (const control::ReplicaEntry& place : world.map.find_group(world.map.group_of_chunk(last_copy_chunk()))->replicas)
    holders.push_back(bay_of(place));
  std::swap(holders.front(), holders[world.rng.below(holders.size())]);
  for (size_t i = 1; i < holders.size(); ++i)
    corrupt_silently(world, *holders[i].machine, *holders[i].drive, last_copy_chunk());
  corrupt_stripe_around(holders.front());
  world.kill_all();
  for (const auto& machine : world.machines) site_.start(*machine);
  return holders;
}

Result<void> LastCopy::read_chunk() {
  ClusterMachine& reader = *site_.any_node();
  TRY(site_.world.sim.run(reader.loop(), &client::Client::chunk_read, &reader.client(), last_copy_chunk(), 0U,
                          engine::kPageBytes, client::CallContext{.deadline = site_.world.sim.now() + seconds(8)}));
  return {};
}

}  // namespace cairn::scenarios
