#include "node/reactors/parts.h"

#include <fmt/format.h>

#include "reactor/scope.h"

namespace cairn::node {
namespace {

Task<Result<void>> run_part_step(const Parts::PartStep* step, Part* part) { return (*step)(*part); }

Task<Result<void>> completed_with(Result<void> result) { co_return result; }

Task<Result<void>> run_infallible(const std::function<Task<void>(Part&)>* step, Part* part) {
  co_await (*step)(*part);
  co_return Result<void>();
}

Task<void> run_infallible_on(const Parts* parts, Part* part, const std::function<Task<void>(Part&)>* step) {
  (void)co_await parts->on_part(part, [step](Part& there) { return run_infallible(step, &there); });
}

}  // namespace

Result<std::unique_ptr<Parts>> Parts::create(const Part::Shared& shared, NumaPlacement numa) {
  std::unique_ptr<Parts> parts(new Parts(std::move(numa)));
  const uint32_t count = shared.resources.reactors;
  ASSERT(count > 0);
  std::vector<Reactor*> reactors;
  std::vector<SrpcTransports*> transports;
  for (uint32_t i = 0; i < count; ++i) {
    const NumaPlacement::Visit near(parts->numa_, i);
    TRY(auto part, Part::create(shared, i, shared.arena.part(i, count)));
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
  co_return co_await part->worker().ask(home(), &run_part_step, &step, part);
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
  co_return co_await in_turn([&step](Part& part) { return completed_with(step(part)); });
}

Task<void> Parts::visit(std::function<void(Part&)> step) const {
  (void)co_await try_each([&step](Part& part) {
    step(part);
    return Result<void>();
  });
}

Task<void> Parts::in_parallel(std::function<Task<void>(Part&)> step) const {
  Scope running(home());
  for (const auto& part : parts_) running.spawn(&run_infallible_on, this, part.get(), &step);
  co_await running.join();
}

}  // namespace cairn::node
