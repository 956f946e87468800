#include "node/reactors/parts.h"

#include <fmt/format.h>

#include "reactor/scope.h"

namespace cairn::node {

Result<std::unique_ptr<Parts>> Parts::create(const Part::Shared& shared) {
  std::unique_ptr<Parts> parts(new Parts(shared.platform.numa));
  const uint32_t count = shared.resources.reactors;
  ASSERT(count > 0);
  std::vector<Reactor*> reactors;
  std::vector<SrpcTransports*> transports;
  for (uint32_t i = 0; i < count; ++i) {
    const NumaPlacement::Visit near(parts->numa_, i);
    TRY(auto core, Part::Core::create(shared.platform, i));
    auto part = std::make_unique<Part>(shared, std::move(core));
    reactors.push_back(&part->reactor());
    transports.push_back(&part->transports());
    for (const auto& other : parts->parts_) {
      other->zero_copy().add_sibling(part->zero_copy());
      part->zero_copy().add_sibling(other->zero_copy());
    }
    parts->parts_.push_back(std::move(part));
  }
  parts->hub_.emplace(reactors);
  parts->placement_.emplace(reactors);
  for (SrpcTransports* one : transports) {
    one->set_hub(*parts->hub_);
    one->set_siblings(transports);
  }
  return parts;
}

// Unacknowledged sends hold loans, which must end while all pools still exist.
Parts::~Parts() {
  for (const auto& part : parts_) part->pool().bind_to_this_thread();
  for (const auto& part : parts_) {
    part->zero_copy().abandon();
    part->home_mail().drain();
  }
}

void Parts::start_threads() {
  heap_pages_.start();
  for (const auto& part : parts_) {
    const NumaPlacement::Visit near(numa_, part->index());
    part->worker().start(fmt::format("cairn-{}", part->index()));
    part->reactor().post_from_any_thread([this, pool = &part->pool()] {
      pool->bind_to_this_thread();
      heap_pages_.add_this_thread();
    });
  }
}

void Parts::stop_threads() {
  for (const auto& part : parts_) part->worker().stop();
}

Task<Result<void>> Parts::on_part(Part* part, PartStep step) const {
  co_return co_await part->worker().ask(home(), std::cref(step), std::ref(*part));
}

Task<Result<void>> Parts::on(uint16_t poll_group, Step step) {
  ASSERT(poll_group < parts_.size());
  co_return co_await on_part(parts_[poll_group].get(), [&step](Part& part) { return step(part.storage()); });
}

Task<Result<void>> Parts::in_turn(PartStep step) const {
  for (const auto& part : parts_) CO_TRY(co_await on_part(part.get(), step));
  co_return Result<void>();
}

Task<Result<void>> Parts::try_each(std::function<Result<void>(Part&)> step) const {
  for (const auto& part : parts_) CO_TRY(co_await part->worker().ask_plain(home(), [&] { return step(*part); }));
  co_return Result<void>();
}

Task<void> Parts::visit(std::function<void(Part&)> step) const {
  for (const auto& part : parts_) co_await part->worker().ask_plain(home(), [&] { step(*part); });
}

Task<void> Parts::in_parallel(std::function<Task<void>(Part&)> step) const {
  Scope running(home());
  const auto ask = [&](Part* part) { return part->worker().ask(home(), std::cref(step), std::ref(*part)); };
  for (const auto& part : parts_) running.spawn(ask, part.get());
  co_await running.join();
}

}  // namespace cairn::node
