// GroupHost: the groups of one reactor, found by number.
//
// The cluster map alone says which shard has a group. A group that moves is received as a copy, which serves nobody
// until a map puts the group there; what a shard holds of groups that the map has elsewhere is emptied. So a crash at
// any moment of a move leaves one owner, and nothing to clean up by hand.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string_view>
#include <tuple>
#include <vector>

#include "control/cluster_map.h"
#include "engine/group_table.h"
#include "reactor/scope.h"
#include "replica/background_scheduler.h"
#include "replica/fitness.h"
#include "replica/group.h"
#include "replica/host/leftovers.h"
#include "replica/late_writes.h"
#include "replica/map_transfer.h"
#include "replica/peers/peers.h"

namespace cairn::replica {

class CatchUps;
class CopyRate;
struct CopyStatus;

class GroupHost {
 public:
  // A shard that this reactor owns.
  struct ShardRef {
    Id128 device;
    uint32_t number = 0;
    engine::Shard* shard = nullptr;
    kv::OrderedStore* store = nullptr;
    bool keys_complete = false;  // see Group::Context
  };

  // Loop and registry outlive the host.
  GroupHost(Loop& loop, Registry& registry);
  // With a way to other nodes, which have replicas of groups that this one has, too.
  explicit GroupHost(const Peers::Context& context);
  ~GroupHost();
  GroupHost(const GroupHost&) = delete;
  GroupHost& operator=(const GroupHost&) = delete;

  // Opens the groups that the map puts on these shards, applies what was recovered of them, and lets the shards forget
  // it. Shards and stores outlive their groups.
  Task<void> open(std::vector<ShardRef> shards);
  // This node is about to stop: other replicas become leaders, so that nobody has to wait until they notice. From
  // `until` on, whoever waits here for other replicas to agree ends with an error.
  Task<void> hand_over(Time until);
  // Closes the groups; the shards are closed after that.
  Task<void> close();
  // Lets go of the device's shards. Groups that the map still has there are closed: the device comes back later, or
  // something else takes its place. No group is being received there.
  Task<void> leave(Id128 device);

  // From now on serves what it puts here of the groups that are open or were received, and empties what it has
  // elsewhere now. A map older than the one it has is ignored.
  void set_map(control::ClusterMap map);
  const control::ClusterMap& map() const { return map_; }
  MapSource& map_source() { return map_source_; }
  Loop& loop() { return loop_; }
  // Null: there are no other nodes.
  Peers* peers() { return peers_.get(); }

  // An empty copy of a group, to be filled. `place` is on one of the shards here. Errors: invalid_argument, the
  // shard's, the token's reason.
  Task<Result<Group*>> receive(engine::GroupId group, control::ReplicaEntry place, CancelToken cancel);
  // The copy that is being filled, or null.
  Group* received(engine::GroupId group) const;
  // It won't be needed: empties it.
  void drop_received(engine::GroupId group);
  // Copies that are not emptied yet.
  const Leftovers& leftovers() const { return leftovers_; }
  EraseGate& erase_gate() { return gate_; }
  // The copies that the map has dropped and that may still be needed, also those on their way to the gate.
  std::vector<KeptCopy> kept_copies() const;

  // `client_epoch` is that of the caller's map, or 0 if unknown. Errors: stale_epoch (the group has moved or changed
  // since), unavailable (it isn't here, or it is a sole replica whose state may be outdated). A client with a newer map
  // is served, because a group that has moved is frozen or has another leader. The exception is a failed sole replica,
  // which that map may have replaced.
  Result<Group*> find(engine::GroupId group, uint64_t client_epoch = 0);
  // For callers on this reactor, who have the same map. Null: it isn't here.
  // Of several replicas on this reactor, the one that leads, or else one that works.
  Group* own(engine::GroupId group) const {
    const auto first = groups_.find(group);
    if (first == groups_.end()) return nullptr;
    return groups_.has_duplicates() ? best_copy(first) : first->second.group.get();
  }
  // Null: it isn't open there.
  Group* own_at(engine::GroupId group, const control::ReplicaEntry& place) const;
  // What a request for one member is about. `tail`: from member_tail().
  Group* addressed(engine::GroupId group, std::string_view tail) const;
  // Where this reactor has the group, and in which state. The visitor must not wait.
  void for_each(const std::function<void(Group&, const control::ReplicaEntry&)>& visit) const;
  // Null: that member isn't here.
  RaftLog* log_of(engine::GroupId group, raft::MemberId member) const;
  std::vector<Group*> groups() const;
  // States that are being copied to replicas here.
  CopyStatus copies() const;
  // Shared by all copies to this reactor. The host has peers.
  CopyRate& copy_rate();
  BackgroundScheduler& background() { return background_; }
  ClientLoad& client_load() { return background_.clients(); }
  // For BackgroundScheduler::note(): the state of the clients here and at the group's followers, and the kind of disk.
  uint32_t load_of(const Group& group);
  Fitness& fitness() { return fitness_; }
  // Of the device of a replica that is here.
  Duration stalled_for(engine::GroupId group, const RaftLog& log) const;
  LateWrites& late_writes() { return late_writes_; }

  // Devices that have lost acknowledged writes, in group_host_rollback.cc.
  const std::vector<ShardRef>& shards() const { return shards_; }
  // The replicas that the map of `epoch`, or an earlier one, puts on the device abstain until they have caught up.
  void distrust(Id128 device, uint64_t epoch);
  // Whether all of them have. The device is trusted again from then on.
  bool has_caught_up(Id128 device);

  LatencyProbe& latency_probe() { return metrics_.latency; }

 private:
  struct Copy {
    control::ReplicaEntry place;
    std::unique_ptr<Group> group;
  };
  // Several of a group if their devices have shards on this reactor.
  using Copies = engine::GroupTable<Copy>;

  enum class As : uint8_t { owner, copy };
  Task<std::unique_ptr<Group>> open_group(ShardRef ref, engine::GroupId id, As as);
  bool belongs(engine::GroupId group, const control::ReplicaEntry& place) const;
  raft::MemberId member_at(engine::GroupId group, const control::ReplicaEntry& place) const;
  void join(Group::Context* context, engine::GroupId group, const control::ReplicaEntry& place) const;
  // The member that the shard holds of the group, if a newer map than ours put it there; else zero.
  raft::MemberId member_ahead_of_map(const engine::Shard& shard, engine::GroupId group) const;
  // The map has a new member at the place, and the shard still holds an earlier one.
  bool holds_earlier_member(const ShardRef& ref, engine::GroupId group) const;
  static void tick(void* self);
  void keep_ticking();
  void follow_format(engine::Shard& shard) const;
  static void give_up(void* self);
  // Brings the replicated groups here to what the map says: some are new here, some have gone, some were alone before.
  void begin_settling();
  Task<void> settle();
  Task<void> open_new(ShardRef ref, engine::GroupId id);
  Task<void> retire(engine::GroupId id, control::ReplicaEntry place);
  template <typename Predicate>
  Copies::const_iterator find_copy(engine::GroupId group, Predicate matches) const {
    for (auto at = groups_.find(group); at != groups_.end() && at->first == group; ++at) {
      if (matches(at->second)) return at;
    }
    return groups_.end();
  }
  Task<void> empty(engine::GroupId id, Copy copy);
  bool is_retiring(const control::ReplicaEntry& place, engine::GroupId id) const {
    return retiring_.contains({place.device, place.shard, id});
  }
  Task<void> reopen(engine::GroupId id);
  const ShardRef* find_shard(const control::ReplicaEntry& place) const;

  bool is_distrusted(Id128 device, engine::GroupId group) const;
  Group* best_copy(Copies::const_iterator first) const;
  // In group_host_splits.cc.
  // The child that a group with one replica has yet to split off.
  std::optional<engine::GroupId> pending_child(const ShardRef& ref, engine::GroupId group) const;
  void follow_range(const ShardRef& ref, Group& group) const;
  // An ancestor on the shard may still have chunks of the group's range.
  bool waits_for_split(const ShardRef& ref, engine::GroupId group) const;
  // A replica that was behind has split the group off after the map had moved it elsewhere.
  bool is_stray(const ShardRef& ref, engine::GroupId group) const;
  Task<void> settle_splits();
  Task<void> split_alone(ShardRef ref, engine::GroupId parent, engine::GroupId child);

  Loop& loop_;
  const Clock* clock_;
  GroupMetrics metrics_;
  BackgroundScheduler background_{loop_};
  Fitness fitness_;
  LateWrites late_writes_;
  control::ClusterMap map_;
  MapSource map_source_{map_};
  std::vector<ShardRef> shards_;
  std::unique_ptr<Peers> peers_;
  Copies groups_;
  Copies received_;
  std::set<std::tuple<Id128, uint32_t, engine::GroupId>> opened_;            // since the start, by device and shard
  std::set<std::tuple<Id128, uint32_t, engine::GroupId>> unflushed_splits_;  // children of groups with one replica
  struct Distrust {
    uint64_t epoch = 0;
    std::optional<std::set<engine::GroupId>> groups{};  // that are behind; none: all, since the map is still older
  };
  std::map<Id128, Distrust> distrusted_;                             // by device
  std::set<std::tuple<Id128, uint32_t, engine::GroupId>> retiring_;  // neither served nor among the leftovers yet
  Event retired_{loop_};                                             // pulsed
  EraseGate gate_{*this, [this] { begin_settling(); }};
  Leftovers leftovers_;
  Timer ticker_;  // while there are replicated groups
  Timer give_up_;
  std::unique_ptr<CatchUps> catch_ups_;
  bool settling_ = false;  // or a device leaves
  bool settle_again_ = false;
  Time settle_at_ = Time::never();  // a group couldn't be converted, and is tried again then
  Event settled_;
  Scope scope_;
};

}  // namespace cairn::replica
