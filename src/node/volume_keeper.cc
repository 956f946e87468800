#include "node/volume_keeper.h"

#include <utility>

#include "base/log.h"
#include "node/part.h"

namespace cairn::node {

Task<Result<void>> VolumeKeeper::start(block::Gateway own) {
  Part& first = *parts_.front();
  Reactor& reactor = first.worker().reactor();
  manager_.emplace(block::VolumeManager::Context{.loop = reactor,
                                                 .client = first.client(),
                                                 .pool = first.pool(),
                                                 .wall = wall_,
                                                 .hosts = *this,
                                                 .own = std::move(own)});
  first.gateways()->open(*manager_);
  auto started = co_await manager_->start({.deadline = reactor.now() + seconds(30)});
  // What works must not wait for a missing device. The manager goes on trying.
  if (client::out_of_service(started.code())) {
    LOG(error, "volumes can't be served yet: their records can't be read: {}", started.error().message());
    co_return Result<void>();
  }
  if (!started) co_return std::move(started).error().with_context("reading the records of volumes");
  co_return started;
}

Task<Result<void>> VolumeKeeper::cancel() {
  if (manager_) manager_->cancel();
  co_return Result<void>();
}

Task<Result<void>> VolumeKeeper::stop() {
  if (!parts_.empty()) co_await parts_.front()->gateways()->close();
  if (manager_) co_await manager_->stop();
  manager_.reset();
  co_return Result<void>();
}

Task<void> VolumeKeeper::serve_until(Id128 client, Time until) {
  Reactor& home = parts_.front()->worker().reactor();
  for (const auto& part : parts_) {
    (void)co_await part->worker().ask(home, &Part::serve_until, part.get(), client, until);
  }
}

Task<void> VolumeKeeper::expel(Id128 client) {
  // Side by side: what it has begun may take its time.
  Scope all(parts_.front()->worker().reactor());
  for (const auto& part : parts_) all.spawn(&VolumeKeeper::expel_from, this, part.get(), client);
  co_await all.join();
}

Task<void> VolumeKeeper::expel_from(Part* part, Id128 client) {
  (void)co_await part->worker().ask(parts_.front()->worker().reactor(), &Part::expel, part, client);
}

Task<Result<void>> VolumeKeeper::on_all(Step step) {
  Reactor& home = parts_.front()->worker().reactor();
  Result<void> first;
  for (const auto& part : parts_) {
    // The own one without a hand-over: this is also what /metrics asks.
    auto done = part == parts_.front() ? co_await part->run_volumes(step)
                                       : co_await part->worker().ask(home, &Part::run_volumes, part.get(), step);
    if (first) first = std::move(done);
  }
  co_return first;
}

Task<Result<void>> VolumeKeeper::reserve(Reactor& home, Id128 volume, block::ReservationCommand command,
                                         Time deadline) {
  // A token belongs to its thread, so the deadline alone goes with the command.
  const client::CallContext context{.deadline = deadline};
  co_return co_await parts_.front()->worker().ask(home, &block::VolumeManager::reserve, &*manager_, volume,
                                                  std::move(command), context);
}

Task<Result<void>> VolumeKeeper::join_family(Reactor& home, Id128 volume, Id128 relative, Time deadline) {
  return parts_.front()->worker().ask(home, &block::VolumeManager::join_family, &*manager_, volume, relative,
                                      client::CallContext{.deadline = deadline});
}

}  // namespace cairn::node
