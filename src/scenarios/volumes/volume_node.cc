#include "scenarios/volumes/volume_node.h"

#include <sstream>
#include <utility>

#include "base/decimal.h"
#include "node/faults/fault_detector.h"

namespace cairn::scenarios {
namespace {

constexpr uint64_t kSimVolumeBytes = uint64_t{4} * engine::kChunkBytes;

}  // namespace

VolumeNode::VolumeNode(ClusterWorld& world, ClusterMachine& machine, Hosts hosts)
    : machine_(machine),
      storage_(machine.node()),
      metrics_(machine.registry()),
      client_(storage_.client(),
              {machine.loop(), machine.registry(), machine.pool(), storage_.connectors(), Id128{}, &storage_.groups()},
              machine.map(), nullptr, [this](Id128 name) { gateway_.retire_name(name); }),
      volumes_({machine.loop(), client_, machine.pool(), *this}),
      manager_({machine.loop(), client_, machine.pool(), world.wall_clock(), *this}),
      leases_({.loop = machine.loop(),
               .map = [&machine]() -> const control::ClusterMap& { return machine.map(); },
               .serve_until = [this](Id128 client, Time until) { return serve_until(client, until); }}),
      election_({.loop = machine.loop(),
                 .client = storage_.client(),
                 .node = machine.id(),
                 .map = [&machine]() -> const control::ClusterMap& { return machine.map(); },
                 .admin = [this](std::string command) { return answer_admin(std::move(command)); },
                 .is_suspect = [this] { return storage_.faults().is_suspect(); },
                 .is_demoted = [this] { return storage_.faults().is_demoted(); }}),
      gateway_({.loop = machine.loop(),
                .metrics = metrics_,
                .pool = machine.pool(),
                .connectors = storage_.connectors(),
                .client = storage_.client(),
                .reactors = *this,
                .identity = machine.id(),
                .map = [&machine]() -> const control::ClusterMap& { return machine.map(); },
                .manager = &election_,
                .on_first_served = [this](uint16_t number) { return note_number(number); }}),
      commands_(machine.loop()) {
  storage_.on_map([this](const control::ClusterMap& map) { client_.set_map(map); });
  leases_.register_with(storage_.server());
  election_.register_with(storage_.server());
  volumes_.add(*this);
  world.sim.run(machine.loop(), &VolumeNode::start, this, hosts);
}

VolumeNode::~VolumeNode() { volumes_.remove(*this); }

Task<void> VolumeNode::start(Hosts hosts) {
  co_await manager_.end_term();
  election_.start(manager_);
  const uint16_t number = hosts == Hosts::connected ? 1 : 0;
  co_await gateway_.start({.number = number}, hosts);
}

Task<void> VolumeNode::close(ClusterMachine::End how) {
  stopping_ = true;
  commands_.cancel();
  gateway_.hurry();
  // An orderly stop lets the commands of hosts end before their connections do.
  if (how == ClusterMachine::End::stop) co_await commands_.join();
  connected_ = false;
  co_await gateway_.close();
  co_await election_.close();
  co_await leases_.close();
  co_await manager_.stop();
  co_await commands_.join();
  volumes_.close();
  co_await client_.close();
}

Task<void> VolumeNode::serve_until(Id128 client, Time until) {
  for (const SimReactor& reactor : machine_.reactors()) reactor.node->server().serve_until(client, until);
  co_return;
}

Task<void> VolumeNode::note_number(uint16_t number) {
  number_ = number;
  paths_changed();
  co_return;
}

void VolumeNode::paths_changed() {
  const bool serves = volumes_.paths().serves(number_);
  if (connected_ && !serves) ++drops_;
  connected_ = serves && (connected_ || !stopping_);
}

void VolumeNode::receive(std::function<Task<void>()> command) {
  if (connected_ && !stopping_) commands_.spawn(&VolumeNode::run, this, std::move(command), drops_);
}

Task<void> VolumeNode::run(std::function<Task<void>()> command, uint32_t drops) {
  // A frozen machine finds it when it wakes.
  co_await machine_.loop().yield();
  if (connected_ && drops == drops_) co_await command();
}

std::shared_ptr<block::Volume> VolumeNode::volume(std::string_view name) const {
  for (const auto& [target_name, target] : volumes_.targets()) {
    for (const auto& [number, volume] : target->volumes) {
      if (volume->info().name == name) return volume;
    }
  }
  return nullptr;
}

Task<Result<void>> VolumeNode::reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) {
  return gateway_.reserve(volume, std::move(command), context.deadline);
}

Task<Result<void>> VolumeNode::join_family(Id128 volume, Id128 relative, client::CallContext context) {
  return gateway_.join_family(volume, relative, context.deadline);
}

Task<Result<void>> VolumeNode::admin(std::string command) {
  CO_TRY(const std::string answer, co_await gateway_.ask_manager(std::move(command), false));
  const Errc code = errc_from_wire(static_cast<uint16_t>(std::stoul(answer)));
  if (code != Errc::ok) co_return Error(code, answer);
  co_return Result<void>{};
}

Task<std::string> VolumeNode::answer_admin(std::string command) {
  std::string verb;
  std::string volume;
  std::string snapshot;
  std::istringstream(command) >> verb >> volume >> snapshot;
  const client::CallContext call{.deadline = machine_.loop().now() + seconds(30)};
  Result<void> done;
  if (verb == "snapshot") {
    done = co_await manager_.snapshot(std::vector<std::string>(1, volume), snapshot, call);
  } else if (verb == "attach") {
    done = co_await manager_.attach("default", volume, {}, call);
  } else if (verb == "detach") {
    done = co_await manager_.detach("default", volume, call);
  } else if (verb == "admit") {
    done = co_await manager_.admit_host("default", volume, [](block::HostEntry host) { return host; }, call);
  } else if (verb == "expel") {
    done = co_await manager_.expel_host("default", volume, call);
  } else if (verb == "forget") {
    done = co_await manager_.remove_snapshot(volume, snapshot, call);
  } else {
    block::VolumeManager::NewVolume wanted{.name = volume, .bytes = kSimVolumeBytes};
    wanted.width = parse_decimal<uint32_t>(snapshot);
    if (verb == "clone") wanted = {.name = snapshot, .source_volume = volume, .source_snapshot = snapshot};
    done = co_await manager_.create(std::move(wanted), call);
  }
  co_return std::to_string(static_cast<uint16_t>(done.code())) + (done ? "" : " " + done.error().message());
}

}  // namespace cairn::scenarios
