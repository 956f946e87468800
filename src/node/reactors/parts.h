// Parts: all reactors of a node, and the ways in which control work on reactor 0 reaches them.
//
// Invariant: per-reactor objects are constructed before any thread runs, since a registry can't grow while it is read.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "node/groups/group_mover.h"
#include "node/machine/heap_pages.h"
#include "node/machine/numa_placement.h"
#include "node/reactors/part.h"
#include "srpc/reactor_placement.h"

namespace cairn::node {

// A service's object for each reactor.
template <typename T>
class PerReactor {
 public:
  explicit PerReactor(std::vector<std::unique_ptr<T>> objects) : objects_(std::move(objects)) {}

  T& of(const Part& part) const { return *objects_[part.index()]; }
  T& first() const { return *objects_.front(); }

 private:
  std::vector<std::unique_ptr<T>> objects_;
};

class Parts final : public Reactors {
 public:
  using PartStep = std::function<Task<Result<void>>(Part&)>;

  // These on the main thread.
  static Result<std::unique_ptr<Parts>> create(const Part::Shared& shared);
  ~Parts();
  // `make(part)` returns a std::unique_ptr, and runs on the NUMA node of the part.
  template <typename Make>
  auto make_each(Make make) {
    ASSERT(!first().worker().started());
    std::vector<decltype(make(first()))> objects;
    objects.reserve(parts_.size());
    for (const auto& part : parts_) {
      const NumaPlacement::Visit near(numa_, part->index());
      objects.push_back(make(*part));
    }
    return PerReactor(std::move(objects));
  }
  void start_threads();
  void stop_threads();

  const std::vector<std::unique_ptr<Part>>& all() const { return parts_; }
  Part& first() const { return *parts_.front(); }
  Reactor& home() const { return first().reactor(); }
  uint16_t count() const override { return static_cast<uint16_t>(parts_.size()); }
  srpc::ReactorPlacement& placement() { return *placement_; }

  // The rest is called on reactor 0, and runs the step on the thread of the part.
  Task<Result<void>> on(uint16_t poll_group, Step step) override;
  Task<Result<void>> on_part(Part* part, PartStep step) const;
  // One part after another, up to the first error, so the step may write to the variables of the caller.
  Task<Result<void>> in_turn(PartStep step) const;
  Task<Result<void>> try_each(std::function<Result<void>(Part&)> step) const;
  Task<void> visit(std::function<void(Part&)> step) const;
  // On all parts at once.
  Task<void> in_parallel(std::function<Task<void>(Part&)> step) const;

 private:
  explicit Parts(const NumaPlacement& numa) : numa_(numa) {}

  const NumaPlacement& numa_;
  HeapPages heap_pages_;
  std::optional<srpc::inproc::Hub> hub_;
  std::optional<srpc::ReactorPlacement> placement_;
  std::vector<std::unique_ptr<Part>> parts_;
};

}  // namespace cairn::node
