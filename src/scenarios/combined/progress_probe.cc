#include "scenarios/combined/progress_probe.h"

#include <string>
#include <utility>

#include "replica/small_or_data.h"

namespace cairn::scenarios {
namespace {

constexpr const char* kProbeName = "progress";
constexpr Duration kProbePause = seconds(1);
constexpr size_t kProbeBytes = 2000;  // more than a small MTU lets through

// Longer than the promise, so that a request that hangs is not hidden by its retry.
client::CallContext probe_context(ClusterMachine* machine) {
  return {.deadline = machine->loop().now() + seconds(30), .cancel = machine->users().token()};
}

Task<Result<mem::BufChain>> probe_bytes(ClusterMachine* machine) {
  const std::string bytes(kProbeBytes, 'p');
  co_return co_await replica::metadata_chain(&machine->pool(), bytes, mem::Purpose::client, machine->users().token());
}

}  // namespace

const std::array<ProgressProbe::Service, 4> ProgressProbe::kServices = {{{"key", &ProgressProbe::use_groups},
                                                                         {"object", &ProgressProbe::use_bucket},
                                                                         {"volume", &ProgressProbe::use_volume},
                                                                         {"file", &ProgressProbe::use_file}}};

void ProgressProbe::prepare(Id128 file_system) {
  file_system_ = file_system;
  ClusterMachine& machine = world_.any_machine();
  const bool made = world_.cluster.sim.run(machine.loop(), &ProgressProbe::make_bucket_and_file, this, &machine) &&
                    world_.volumes.call(machine.number(), VolumeWorld::admin(std::string("create ") + kProbeName));
  world_.cluster.check.that(made, "the probe's bucket, file or volume can't be made");
}

Task<Result<void>> ProgressProbe::make_bucket_and_file(ClusterMachine* machine) {
  CO_TRY(co_await machine->node().objects().add_bucket({.name = kProbeName, .pool = CombinedWorld::kSecondPool}, {},
                                                       {.deadline = probe_context(machine).deadline}));
  const file::Reply reply = co_await machine->node().files().call(
      {.file_system = file_system_, .operation = file::op::Create{kProbeName}}, {});
  file_ = reply.node;
  co_return reply.ok() ? Result<void>() : Errc::io_error;
}

void ProgressProbe::expect_progress(std::optional<uint32_t> except) {
  mount_client_ = {.expected = true, .succeeded = world_.cluster.sim.now()};
  mount_.spawn(&ProgressProbe::keep_using_mount, this);
  for (const auto& machine : world_.cluster.machines) {
    if (machine->number() == except) continue;
    for (size_t service = 0; service < kServices.size(); ++service) {
      clients_[machine->number()].at(service) = {.expected = true, .succeeded = world_.cluster.sim.now()};
      machine->users().spawn(&ProgressProbe::keep_using, this, machine.get(), service);
    }
  }
}

void ProgressProbe::expect_nothing() {
  mount_client_.expected = false;
  for (auto& of_node : clients_) {
    for (Client& client : of_node) client.expected = false;
  }
}

void ProgressProbe::check_pauses() {
  for (uint32_t node = 0; node < world_.size(); ++node) {
    for (size_t service = 0; service < kServices.size(); ++service) {
      check_pause(clients_[node].at(service), kServices.at(service).name, node);
    }
  }
  check_pause(mount_client_, "key", std::nullopt);
}

void ProgressProbe::check_pause(const Client& client, const char* service, std::optional<uint32_t> node) {
  ClusterWorld& cluster = world_.cluster;
  if (!cluster.check.ok() || !client.expected || cluster.sim.now() - client.succeeded <= kLongestPause) return;
  cluster.check.fail("no {} request through {} has succeeded for 15 s; the last {}:{}", service,
                     node ? fmt::format("node {}", *node) : "the mount",
                     client.last ? "hangs" : client.last.error().to_string(), cluster.describe());
}

Task<void> ProgressProbe::keep_using_mount() {
  SimLoop& loop = world_.cluster.gateway_loop();
  do {
    mount_client_.last = co_await write_keys(&world_.cluster.gateway(), world_.size(), {.cancel = mount_.token()});
    check_pauses();
    if (mount_client_.last) mount_client_.succeeded = loop.now();
  } while (mount_client_.expected && co_await loop.sleep(kProbePause, mount_.token()));
}

Task<void> ProgressProbe::keep_using(ClusterMachine* machine, size_t service) {
  Client& client = clients_[machine->number()].at(service);
  SimLoop& loop = machine->loop();
  while (client.expected) {
    client.last = co_await (this->*kServices.at(service).request)(machine);
    if (client.last && client.expected) {
      check_pauses();
      const Duration pause = loop.now() - std::exchange(client.succeeded, loop.now());
      if (pause > seconds(5)) {
        world_.cluster.coverage.hit(pause > seconds(10) ? "combined.paused_10s" : "combined.paused_5s");
      }
    }
    if (!co_await loop.sleep(client.last ? kProbePause : kProbePause / 5, machine->users().token())) break;
  }
}

Task<Result<void>> ProgressProbe::use_groups(ClusterMachine* machine) {
  return write_keys(&machine->client(), machine->number(), probe_context(machine));
}

Task<Result<void>> ProgressProbe::write_keys(client::Client* client, uint32_t writer, client::CallContext call) {
  const std::string key = fmt::format("~{}{}", kProbeName, writer);
  for (const engine::GroupId group : world_.redundant_groups()) {
    kv::Batch batch{.conditions = {}, .mutations = {{key, std::string(kProbeBytes, 'p')}}};
    CO_TRY(co_await client->kv_batch(group, std::move(batch), mem::Purpose::client, call));
  }
  co_return Result<void>();
}

Task<Result<void>> ProgressProbe::use_bucket(ClusterMachine* machine) {
  const client::CallContext call = probe_context(machine);
  CO_TRY(const auto writer, co_await machine->node().objects().put(kProbeName, std::to_string(machine->number()),
                                                                   {.deadline = call.deadline, .cancel = call.cancel}));
  CO_TRY(mem::BufChain data, co_await probe_bytes(machine));
  CO_TRY(co_await writer->write(std::move(data)));
  CO_TRY(co_await writer->commit({.etag = "probe"}));
  co_return Result<void>();
}

Task<Result<void>> ProgressProbe::use_volume(ClusterMachine* machine) {
  const auto slot = static_cast<uint32_t>(world_.cluster.rng.below(4));
  for (const VolumeWorld::Command& command :
       {VolumeWorld::write(kProbeName, slot, 1), VolumeWorld::read(kProbeName, (slot + 1) % 4)}) {
    const auto answer = co_await world_.volumes.send(machine->number(), command);
    CO_TRY(answer.value_or(Error(Errc::closed, "the path has failed")));
  }
  co_return Result<void>();
}

Task<Result<void>> ProgressProbe::use_file(ClusterMachine* machine) {
  CO_TRY(mem::BufChain data, co_await probe_bytes(machine));
  const file::Request request{file_system_, file_, {.trusted = true}};
  const file::Reply reply = co_await machine->node().files().write(
      request, uint64_t{machine->number()} * engine::kChunkBytes, std::move(data), probe_context(machine));
  co_return reply.ok() ? Result<void>()
                       : Error(Errc::unavailable, fmt::format("status {}", std::to_underlying(reply.status)));
}

}  // namespace cairn::scenarios
