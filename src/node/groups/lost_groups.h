// LostGroups: the groups of a device that won't come back begin anew on others: without chunks, which are lost, but
// with their keys, which the data directory has a copy of. So buckets, listings and access keys stay, and an object
// whose bytes were on the device is found and says that they are gone. docs/design/devices.md has why.
//
// The device's last changes may be missing among the keys: what the journal had and the store didn't yet when the
// process died. Whoever has been away for longer than that sees no difference.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "control/balance.h"
#include "control/cluster_map.h"
#include "kv/ordered_store.h"
#include "node/groups/group_mover.h"
#include "node/groups/received_copy.h"

namespace cairn::node {

class LostGroups {
 public:
  struct Context {
    Loop& loop;
    Reactors& reactors;
    GroupMover& mover;
    Id128 node;
    // What the store has of a shard, by the shard's number on the node.
    std::function<std::unique_ptr<kv::OrderedStore>(uint32_t shard)> store_of;
  };
  explicit LostGroups(Context context) : context_(std::move(context)) {}

  // One new map puts the groups where `homes` says and leaves the device out. Nobody else moves groups meanwhile.
  // Errors: those of the store and of the new shards; then nothing has changed.
  Task<Result<void>> begin_anew(Id128 lost, const std::vector<control::Move>& homes, CancelToken cancel);

 private:
  Task<Result<void>> copy_keys(control::Move home, uint32_t old_shard);
  RemoteEnd<ReceivedCopy> copy_at(const control::Move& home) const {
    return {context_.reactors, context_.mover.map().locate(home.to)->poll_group, home.group};
  }

  const Context context_;
};

}  // namespace cairn::node
