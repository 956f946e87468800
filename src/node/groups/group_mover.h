// GroupMover: moves groups between the shards of this node while clients go on, and is the only one that changes the
// node's cluster map while it runs. One per node. In a cluster, replicas move by Raft instead.
//
//   target            source                                     clients
//   empty copy
//   ◄── chunks, then those that changed meanwhile, in rounds      read and write at the source
//   ◄── keys, then those that changed meanwhile, in rounds
//                     freeze                                      writes wait (refused, and tried again by the client)
//   ◄── the last of both
//         the new map is durable: from here on the group is at the target, whatever happens
//   serves            is emptied in the background                the old map's users get the new one
//
// A crash before the map is durable leaves a copy at the target, after it one at the source: GroupHost empties what the
// map has elsewhere.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "control/balance.h"
#include "control/cluster_map.h"
#include "control/map_store.h"
#include "node/groups/received_copy.h"
#include "node/storage_node.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::node {

// The reactors of a node, for control work.
class Reactors {
 public:
  using Step = std::function<Task<Result<void>>(StorageNode&)>;

  // Runs `step` on the reactor of the poll group and returns what it says.
  virtual Task<Result<void>> on(uint16_t poll_group, Step step) = 0;
  virtual uint16_t count() const = 0;
  // The same for a step that neither waits nor fails.
  Task<void> visit_one(uint16_t poll_group, std::function<void(StorageNode&)> step);

 protected:
  ~Reactors() = default;
};

// One end of a copy, as control work sees it. Each call makes an `End` on the reactor of the poll group.
template <typename End>
struct RemoteEnd {
  template <typename T, typename Class, typename... Parameters, typename... Arguments>
  Task<Result<T>> call(Task<Result<T>> (Class::*method)(Parameters...), Arguments... arguments) const {
    const auto step = [&](End& end) { return (end.*method)(std::move(arguments)...); };
    std::optional<Result<T>> result;
    CO_TRY(co_await reactors.on(poll_group, [&](StorageNode& node) { return run(&node, &step, &result); }));
    co_return *std::move(result);
  }
  Task<Result<void>> run(StorageNode* node, const auto* step, auto* result) const {
    End end(*node, group);
    result->emplace(co_await (*step)(end));
    co_return Result<void>{};
  }

  Reactors& reactors;
  uint16_t poll_group = 0;
  engine::GroupId group;
};

class GroupMover {
 public:
  struct Options {
    // What a source may keep in memory about keys that change while they are copied. Beyond it all keys are copied anew
    // while writes wait.
    size_t watched_key_bytes = size_t{32} << 20;
  };

  // All outlive the mover, which belongs to `loop`.
  GroupMover(Loop& loop, Reactors& reactors, control::MapStore& maps, control::ClusterMap map, Options options)
      : loop_(loop), reactors_(reactors), maps_(maps), map_(std::move(map)), options_(options), changing_(loop, 1) {}
  GroupMover(const GroupMover&) = delete;
  GroupMover& operator=(const GroupMover&) = delete;

  const control::ClusterMap& map() const { return map_; }
  Reactors& reactors() { return reactors_; }

  // Makes the change with the next epoch durable, and tells all reactors. Errors: the store's (nothing has changed),
  // closed (the node stops: nobody knows).
  Task<Result<void>> change_map(std::function<void(control::ClusterMap&)> change, CancelToken cancel);

  // In a cluster the map is changed elsewhere: makes a newer one durable, and tells all reactors.
  Task<Result<void>> adopt(control::ClusterMap map);

  struct Progress {
    // On the devices (Group::stored_bytes).
    uint64_t total_bytes = 0;   // of the group when it began
    uint64_t copied_bytes = 0;  // of the copy
    bool keys_twice = false;    // too many changed while they were copied
  };
  // Errors: those of both shards and of reading, no_space; the group is where it was then. One at a time.
  Task<Result<void>> move(control::Move move, Progress* progress, CancelToken cancel);

  // Asked when a group has been copied: whether keys were omitted, so that services must repair their state.
  void set_lost_keys_check(std::function<bool(engine::GroupId)> check) { has_lost_keys_ = std::move(check); }
  // Asked during a copy: whether the chunks with corrupt maps on this device are given up.
  void set_accepted_loss_check(std::function<bool(Id128)> check) { accepts_loss_ = std::move(check); }

  // What control::next_move wants to know.
  Task<Result<control::Load>> load();

 private:
  struct Way;
  Task<Result<void>> copy(Way* way);
  Task<Result<uint64_t>> copy_chunks(Way* way);
  Task<Result<void>> copy_keys(Way* way);
  // How many batches there were; 0 also if too many keys have changed.
  Task<Result<size_t>> copy_changed_keys(Way* way);
  Task<void> tell(uint16_t poll_group, const control::ClusterMap& map);

  std::function<bool(engine::GroupId)> has_lost_keys_;
  std::function<bool(Id128)> accepts_loss_;
  Loop& loop_;
  Reactors& reactors_;
  control::MapStore& maps_;
  control::ClusterMap map_;
  const Options options_;
  Semaphore changing_;
};

}  // namespace cairn::node
