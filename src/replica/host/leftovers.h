// Leftovers: what shards still hold of groups that the cluster map has elsewhere: the source of a move that is over, or
// the target of one that a crash or a failure cut off. They never serve, and are emptied in the background once the
// EraseGate allows it.
//
// A shard that takes no more writes keeps its leftovers until it is opened anew.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "control/cluster_map.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/group.h"
#include "replica/host/erase_gate.h"

namespace cairn::replica {

class Leftovers {
 public:
  // `on_gone` is called each time that one has been emptied, or left for reuse.
  Leftovers(Loop& loop, EraseGate& gate, std::function<void()> on_gone)
      : loop_(loop), gate_(gate), on_gone_(std::move(on_gone)), changed_(loop), scope_(loop) {}
  Leftovers(const Leftovers&) = delete;
  Leftovers& operator=(const Leftovers&) = delete;

  // Nobody else will call the group.
  void add(control::ReplicaEntry place, std::unique_ptr<Group> group);
  // Nothing of the group is left there. Errors: why it stays, the token's reason.
  Task<Result<void>> wait_gone(control::ReplicaEntry place, engine::GroupId group, CancelToken cancel);
  // Stops emptying what is on the device, which goes.
  Task<void> give_up(Id128 device);
  bool has(control::ReplicaEntry place, engine::GroupId group) const { return find(place, group) != nullptr; }
  bool any_on(Id128 device) const;
  size_t size() const { return items_.size(); }

  Task<void> close();

 private:
  struct Item {
    control::ReplicaEntry place;
    std::unique_ptr<Group> group;
    CancelSource stop;
    std::optional<Error> stuck;
    bool ended = false;
  };
  Task<void> empty(Item* item);
  Item* find(control::ReplicaEntry place, engine::GroupId group) const;

  Loop& loop_;
  EraseGate& gate_;
  std::function<void()> on_gone_;
  Event changed_;  // set and reset at each change
  std::vector<std::unique_ptr<Item>> items_;
  Scope scope_;
};

}  // namespace cairn::replica
