#include "node/process/setup_reactor.h"

#include <utility>

namespace cairn::node {
namespace {

constexpr size_t kMemory = size_t{16} << 20;

}  // namespace

Result<std::unique_ptr<SetupReactor>> SetupReactor::create(Rng& rng) {
  TRY(auto arena, mem::Arena::create(kMemory));
  auto registry = std::make_unique<Registry>();
  TRY(auto reactor, Reactor::create({.index = 0,
                                     .mode = Mode::economy,
                                     .wake_cost = microseconds(50),  // economy mode doesn't ask
                                     .rng = rng,
                                     .registry = *registry}));
  return std::unique_ptr<SetupReactor>(new SetupReactor(std::move(arena), std::move(registry), std::move(reactor)));
}

SetupReactor::SetupReactor(mem::Arena arena, std::unique_ptr<Registry> registry, std::unique_ptr<Reactor> reactor)
    : arena_(std::move(arena)),
      registry_(std::move(registry)),
      worker_(std::move(reactor)),
      pool_(worker_.reactor(), *registry_, arena_.memory(), 0) {
  worker_.start("cairn-setup");
  worker_.call_plain([this] { pool_.bind_to_this_thread(); }).get();
}

}  // namespace cairn::node
