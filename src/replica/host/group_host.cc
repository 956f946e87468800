#include "replica/group_host.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>
#include <vector>

#include "base/assert.h"
#include "base/decimal.h"
#include "base/log.h"
#include "control/splits.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/catch_ups.h"
#include "replica/leadership/steering.h"
#include "upgrade/formats.h"

namespace cairn::replica {
namespace {

constexpr Duration kTick = milliseconds(100);
constexpr Duration kHandOverTime = milliseconds(500);
constexpr Duration kHandOverPoll = milliseconds(5);
constexpr Duration kConvertRetry = seconds(1);
constexpr Duration kMaintenanceFallbackInterval = seconds(3);

// For a demoted leader without a fit successor. A node in maintenance is demoted too, but for no fault, and it may be
// the only one that all others can reach.
void fall_back_on_maintenance(RaftLog& log, const control::ClusterMap& map, const control::GroupEntry& entry) {
  if (!log.takes_part() || !log.raft().leads() || log.now() < log.transferred_at() + kMaintenanceFallbackInterval)
    return;
  if (std::ranges::none_of(map.nodes, &control::NodeEntry::in_maintenance)) return;
  std::vector<uint32_t> except = entry.leaving;
  for (size_t i = 0; i < entry.members.size(); ++i) {
    if (!map.find_node(map.find_device(entry.replicas[i].device)->node)->in_maintenance()) {
      except.push_back(entry.members[i]);
    } else if (entry.members[i] == log.raft().self().value) {
      return;
    }
  }
  (void)log.hand_over(except);
}

}  // namespace

GroupHost::GroupHost(Loop& loop, Registry& registry)
    : loop_(loop),
      clock_(&loop),
      metrics_(registry),
      leftovers_(loop, gate_, [this] { begin_settling(); }),
      ticker_(&tick, this),
      give_up_(&give_up, this),
      settled_(loop),
      scope_(loop) {}

GroupHost::GroupHost(const Peers::Context& context) : GroupHost(context.loop, context.registry) {
  if (context.clock != nullptr) clock_ = context.clock;
  peers_ = std::make_unique<Peers>(context);
  catch_ups_ = std::make_unique<CatchUps>(*this, context.copying_reactors, [this](Group& group) {
    const auto found = find_copy(group.id(), [&](const Copy& copy) { return copy.group.get() == &group; });
    ASSERT(found != groups_.end());
    return open_group(*find_shard(found->second.place), group.id(), As::copy);
  });
}

GroupHost::~GroupHost() = default;

bool GroupHost::belongs(engine::GroupId group, const control::ReplicaEntry& place) const {
  const control::GroupEntry* entry = map_.find_group(group);
  return entry != nullptr && std::ranges::find(entry->replicas, place) != entry->replicas.end();
}

// Zero: there is none, or it is the only one.
raft::MemberId GroupHost::member_at(engine::GroupId group, const control::ReplicaEntry& place) const {
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry == nullptr || !entry->replicated()) return {};
  const auto found = std::ranges::find(entry->replicas, place);
  if (found == entry->replicas.end()) return {};
  return raft::MemberId(entry->members[static_cast<size_t>(found - entry->replicas.begin())]);
}

raft::MemberId GroupHost::member_ahead_of_map(const engine::Shard& shard, engine::GroupId group) const {
  const std::string& saved = shard.group_state(group);
  if (saved.empty() || peers_ == nullptr) return {};
  const Result<ReplicaState> state = ReplicaState::decode(saved);
  return state && state->map_epoch > map_.find_group(group)->epoch ? state->self : raft::MemberId();
}

bool GroupHost::holds_earlier_member(const ShardRef& ref, engine::GroupId group) const {
  const Result<ReplicaState> state = ReplicaState::decode(ref.shard->group_state(group));
  return state && state->self < member_at(group, {.device = ref.device, .shard = ref.number});
}

std::vector<KeptCopy> GroupHost::kept_copies() const {
  std::vector<KeptCopy> kept = gate_.kept();
  for (const auto& [device, shard, id] : retiring_) kept.push_back({.group = id, .place = {device, shard}});
  for (const auto& [id, copy] : groups_) {
    if (!belongs(id, copy.place)) kept.push_back({.group = id, .place = copy.place});
  }
  return kept;
}

// The replica at `place` is one of several.
void GroupHost::join(Group::Context* context, engine::GroupId group, const control::ReplicaEntry& place) const {
  const raft::MemberId ahead = member_ahead_of_map(context->shard, group);
  context->raft.self = ahead != raft::MemberId() ? ahead : member_at(group, place);
  if (context->raft.self == raft::MemberId()) return;
  ASSERT(peers_ != nullptr);
  context->peers = peers_.get();
  context->clock = clock_;
  const control::GroupEntry& entry = *map_.find_group(group);
  context->raft.map_epoch = entry.epoch;
  context->raft.preferred = entry.replicated() && entry.members.front() == context->raft.self.value;
  if (entry.survivor == context->raft.self.value && entry.lost_chunks == entry.recovered) {
    context->raft.begins_empty = true;
    context->raft.founders.voters = {context->raft.self};
    if (control::latest_child(map_, group)) context->raft.founders.last_hash = entry.range.last;
  }
  if (context->raft.self.value > entry.founders) return;
  // It was split while it had a single replica.
  if (entry.founders == 1 && control::latest_child(map_, group)) context->raft.founders.last_hash = entry.range.last;
  for (uint32_t founder = 1; founder <= entry.founders; ++founder) {
    context->raft.founders.voters.emplace_back(founder);
  }
}

Task<std::unique_ptr<Group>> GroupHost::open_group(ShardRef ref, engine::GroupId id, As as) {
  Group::Context context{.loop = loop_,
                         .metrics = metrics_,
                         .shard = *ref.shard,
                         .store = *ref.store,
                         .keys_complete = ref.keys_complete && !map_.is_coded(id)};
  context.is_copy =
      as == As::copy && peers_ != nullptr && (map_.find_group(id)->replicated() || !ref.shard->group_state(id).empty());
  if (as == As::owner) join(&context, id, {.device = ref.device, .shard = ref.number});
  context.raft.on_split = [this] { begin_settling(); };
  opened_.emplace(ref.device, ref.number, id);
  std::unique_ptr<Group> group = co_await Group::open(std::move(context), id);
  if (as == As::owner) follow_range(ref, *group);
  if (group->raft() != nullptr && is_distrusted(ref.device, id)) group->raft()->abstain();
  co_return group;
}

void GroupHost::tick(void* self) {
  GroupHost& host = *static_cast<GroupHost*>(self);
  bool replicated = false;
  size_t quiet = 0;
  for (const auto& [id, copy] : host.groups_) {
    if (copy.group->raft() == nullptr) continue;
    replicated = true;
    const control::GroupEntry& entry = *host.map_.find_group(id);
    // A single node is never demoted.
    const bool stalls = host.map_.nodes.size() == 1 && host.fitness_.stalled_devices.contains(copy.place.device);
    if (host.fitness_.demoted || stalls) copy.group->raft()->shed_leadership(entry);
    if (host.fitness_.demoted) fall_back_on_maintenance(*copy.group->raft(), host.map_, entry);
    if (!copy.group->raft()->state().suspect_keys.empty()) {
      host.scope_.spawn(&Group::recheck_suspect_keys, copy.group.get());
    }
    copy.group->raft()->plan_election(entry, host.fitness_.demoted || stalls);
    if (copy.group->raft()->is_quiet(entry)) {
      ++quiet;
      continue;
    }
    copy.group->raft()->prefetch();
    copy.group->raft()->tick();
    copy.group->raft()->seek_quiet(entry);
    if (entry.epoch >= copy.group->raft()->state().map_epoch) steer(*copy.group->raft(), host.map_, id);
    // Not before its shard's other groups are open.
    if (copy.group->raft()->must_copy() && host.find_shard(copy.place) != nullptr) host.catch_ups_->begin(*copy.group);
  }
  if (host.peers_ != nullptr) host.peers_->count_quiet_groups(quiet);
  if (replicated || host.settle_at_ != Time::never()) host.loop_.arm_in(host.ticker_, kTick);
  if (host.settle_at_ <= host.loop_.now()) {
    host.settle_at_ = Time::never();
    host.begin_settling();
  }
}

Task<void> GroupHost::open(std::vector<ShardRef> shards) {
  for (const ShardRef& ref : shards) {
    const control::ReplicaEntry here{.device = ref.device, .shard = ref.number};
    for (uint32_t number = 0; number < map_.group_count(); ++number) {
      const engine::GroupId id(number);
      const bool ours = (belongs(id, here) && !holds_earlier_member(ref, id)) ||
                        member_ahead_of_map(*ref.shard, id) != raft::MemberId();
      if (!ours && ref.shard->last_index(id) == engine::Index(0)) continue;
      if (ours && waits_for_split(ref, id)) continue;
      auto group = co_await open_group(ref, id, ours ? As::owner : As::copy);
      if (ours) {
        groups_.emplace(id, Copy{here, std::move(group)});
      } else {
        leftovers_.add(here, std::move(group));
      }
    }
    ref.shard->forget_recovered();
    for (const auto& [id, copy] : groups_) {
      if (copy.place == here) follow_range(ref, *copy.group);
    }
    shards_.push_back(ref);
    follow_format(*ref.shard);
  }
  if (peers_ != nullptr && !ticker_.armed()) tick(this);
  begin_settling();  // the map may have changed meanwhile
}

void GroupHost::follow_format(engine::Shard& shard) const {
  const bool has_planted_bug = peers_ != nullptr && peers_->bug() == raft::PlantedBug::delta_forgets_slots;
  shard.allow_map_deltas(has_planted_bug);
  // The chunk index would reject the bug's maps before a client can see their data.
  if (!has_planted_bug) shard.start_conversions();
  if (upgrade::is_stepped(map_)) shard.allow_fingerprints();
}

void GroupHost::give_up(void* self) {
  for (const auto& [id, copy] : static_cast<GroupHost*>(self)->groups_) {
    if (copy.group->raft() != nullptr) copy.group->raft()->stop();
  }
}

Task<void> GroupHost::hand_over(Time until) {
  loop_.arm(give_up_, until);
  const auto has_handed_over = [this] {
    bool waiting = false;
    for (auto& [id, copy] : groups_) {
      RaftLog* log = copy.group->raft();
      if (log == nullptr) continue;
      log->decline_leadership();
      const bool transferring = log->health() && log->raft().role() == raft::Role::leader && !log->raft().leads();
      waiting |= transferring || log->hand_over(map_.find_group(id)->leaving) || log->hand_over();
    }
    return !waiting;
  };
  (void)co_await poll_until(loop_, {kHandOverPoll}, std::min(until, loop_.now() + kHandOverTime), {}, has_handed_over);
}

const GroupHost::ShardRef* GroupHost::find_shard(const control::ReplicaEntry& place) const {
  const auto found = std::ranges::find_if(
      shards_, [&](const ShardRef& shard) { return shard.device == place.device && shard.number == place.shard; });
  return found == shards_.end() ? nullptr : &*found;
}

void GroupHost::begin_settling() {
  if (shards_.empty() || scope_.token().cancelled()) return;
  if (peers_ != nullptr) catch_ups_->set_rate(map_.rebuild_rate);
  settle_again_ = true;
  if (std::exchange(settling_, true)) return;
  settled_.reset();
  scope_.spawn(&GroupHost::settle, this);
}

// The map may change at each step.
Task<void> GroupHost::settle() {
  while (std::exchange(settle_again_, false) && !scope_.token().cancelled()) {
    std::vector<std::pair<engine::GroupId, control::ReplicaEntry>> going;
    std::vector<engine::GroupId> changing;
    for (const auto& [id, copy] : groups_) {
      const raft::MemberId member = member_at(id, copy.place);
      const RaftLog* log = copy.group->raft();
      const bool is_another = member != raft::MemberId() && log != nullptr && log->state().self != member;
      const bool is_known = log != nullptr && map_.find_group(id)->epoch >= log->state().map_epoch;
      if (is_known && (!belongs(id, copy.place) || is_another)) going.emplace_back(id, copy.place);
      if (!copy.group->replicated() && member != raft::MemberId()) changing.push_back(id);
    }
    for (const engine::GroupId id : changing) {
      co_await reopen(id);
      keep_ticking();
    }
    for (const auto& [id, place] : going) co_await retire(id, place);
    co_await settle_splits();
    for (uint32_t number = 0; number < map_.group_count(); ++number) {
      for (size_t i = 0; i < map_.groups[number].replicas.size(); ++i) {
        const ShardRef* ref = find_shard(map_.groups[number].replicas[i]);
        if (ref != nullptr) co_await open_new(*ref, engine::GroupId(number));
      }
    }
  }
  settling_ = false;
  settled_.set();
  loop_.disarm(ticker_);  // Leaders and new replicas follow the map now, and not at the next tick.
  keep_ticking();
}

void GroupHost::keep_ticking() {
  if (!ticker_.armed() && !scope_.token().cancelled()) tick(this);
}

Task<void> GroupHost::open_new(ShardRef ref, engine::GroupId id) {
  const control::ReplicaEntry here{.device = ref.device, .shard = ref.number};
  const control::GroupEntry& entry = *map_.find_group(id);
  // Any other group with a single replica comes here by a move.
  const bool may_open = entry.replicated() ? peers_ != nullptr : id.value >= map_.first_groups;
  const auto is_in_the_way = [&](const Copy& copy) {
    return copy.place == here || !belongs(id, copy.place) || (!copy.group->replicated() && !map_.is_coded(id));
  };
  if (!may_open || is_retiring(here, id) || find_copy(id, is_in_the_way) != groups_.end() || leftovers_.has(here, id) ||
      waits_for_split(ref, id))
    co_return;
  auto group = co_await open_group(ref, id, As::owner);
  follow_range(ref, *group);  // the map may have changed meanwhile
  if (RaftLog* log = group->raft()) log->tick();
  groups_.emplace(id, Copy{here, std::move(group)});
  keep_ticking();
}

// What the shard has of it is emptied by a group that asks nobody: the others go on with theirs.
Task<void> GroupHost::retire(engine::GroupId id, control::ReplicaEntry place) {
  const auto found = find_copy(id, [&](const Copy& one) { return one.place == place; });
  if (found == groups_.end()) co_return;
  retiring_.emplace(place.device, place.shard, id);
  scope_.spawn(&GroupHost::empty, this, id, std::move(groups_.extract(found).mapped()));
  // A device that hangs must not keep the others from getting its replicas.
  while (is_retiring(place, id) && !fitness_.stalled_devices.contains(place.device)) {
    Deadline look_again(loop_, loop_.now() + kTick);
    (void)co_await retired_.wait(look_again.token());
  }
}

Task<void> GroupHost::empty(engine::GroupId id, Copy copy) {
  copy.group->give_up_waiting();
  co_await catch_ups_->stop(copy.group.get());
  const Result<void> left = co_await copy.group->raft()->leave();
  co_await copy.group->close();
  const ShardRef* ref = find_shard(copy.place);
  if (left && ref != nullptr) leftovers_.add(copy.place, co_await open_group(*ref, id, As::copy));
  retiring_.erase({copy.place.device, copy.place.shard, id});
  retired_.set();
  retired_.reset();
  begin_settling();
}

// It had no other replica before. Writes are refused from the freeze to its first entry as Raft's leader: a few journal
// writes, which clients bridge by retrying.
Task<void> GroupHost::reopen(engine::GroupId id) {
  Group* single = own(id);
  if (single == nullptr) co_return;
  // Raft must begin with everything applied. A group with a failed device or a full store serves what it can meanwhile.
  if (single->status().health) co_await single->freeze();
  if (own(id) != single) co_return;
  if (!single->status().health || scope_.token().cancelled()) {
    single->thaw();
    settle_at_ = loop_.now() + kConvertRetry;
    co_return;
  }
  auto node = groups_.extract(groups_.find(id));
  Copy& copy = node.mapped();
  co_await copy.group->close();
  const ShardRef* ref = find_shard(copy.place);
  if (ref == nullptr) co_return;
  ASSERT(ref->shard->last_index(id) == ref->shard->applied_index(id));
  const bool ours = belongs(id, copy.place);
  copy.group = co_await open_group(*ref, id, ours ? As::owner : As::copy);
  if (!ours) {
    leftovers_.add(copy.place, std::move(copy.group));
    co_return;
  }
  if (RaftLog* log = copy.group->raft()) log->tick();
  groups_.insert(std::move(node));
}

Task<void> GroupHost::close() {
  loop_.disarm(ticker_);
  loop_.disarm(give_up_);
  scope_.cancel();
  if (peers_ != nullptr) {
    give_up(this);
    for (auto& [id, copy] : groups_) copy.group->give_up_waiting();
    co_await peers_->close();
    co_await catch_ups_->close();
  }
  co_await scope_.join();
  co_await leftovers_.close();
  for (auto& [id, copy] : received_) co_await copy.group->close();
  for (auto& [id, copy] : groups_) co_await copy.group->close();
  // An idle shard closes without a flush, which would lose the end of its groups' change logs.
  std::set<std::pair<Id128, uint32_t>> with_changes;
  for (auto& [id, copy] : groups_) {
    RaftLog* log = copy.group->raft();
    if (log != nullptr && log->stored_changes().bytes() > 0) with_changes.emplace(copy.place.device, copy.place.shard);
  }
  for (const ShardRef& ref : std::vector(shards_)) {
    if (with_changes.contains({ref.device, ref.number}) && ref.shard->health()) (void)co_await ref.store->flush();
  }
}

Task<void> GroupHost::leave(Id128 device) {
  const auto on_it = [device](const auto& item) { return item.second.place.device == device; };
  ASSERT(std::ranges::none_of(received_, on_it));
  const auto retires_there = [device](const auto& replica) { return std::get<0>(replica) == device; };
  while (settling_ || std::ranges::any_of(retiring_, retires_there))
    (void)co_await (settling_ ? settled_ : retired_).wait();
  settling_ = true;
  settled_.reset();
  // From here on nothing is opened or copied there.
  std::erase_if(shards_, [device](const ShardRef& ref) { return ref.device == device; });
  Copies going;
  for (auto at = groups_.begin(); at != groups_.end();) {
    const auto next = std::next(at);
    if (on_it(*at)) going.insert(groups_.extract(at));
    at = next;
  }
  for (auto& [id, copy] : going) {
    copy.group->give_up_waiting();
    if (catch_ups_ != nullptr) catch_ups_->cancel(copy.group.get());
  }
  for (auto& [id, copy] : going) {
    if (catch_ups_ != nullptr) co_await catch_ups_->stop(copy.group.get());
    co_await copy.group->close();
  }
  co_await leftovers_.give_up(device);
  settling_ = false;
  settled_.set();
  begin_settling();  // the map may have changed meanwhile
}

void GroupHost::set_map(control::ClusterMap map) {
  if (map.epoch < map_.epoch) return;
  map_source_.note_change(map);
  map_ = std::move(map);
  if (peers_ != nullptr) peers_->set_map(map_);
  for (const ShardRef& ref : shards_) follow_format(*ref.shard);
  // The next map may give a recovered group a log before has_caught_up() runs, and its only voter must not abstain.
  for (auto& [device, rollback] : distrusted_) {
    if (!rollback.groups) continue;
    std::erase_if(*rollback.groups, [this, epoch = rollback.epoch](engine::GroupId id) {
      const control::GroupEntry* entry = map_.find_group(id);
      return entry != nullptr && !entry->replicated() && entry->recovered > epoch;
    });
  }
  for (auto at = groups_.begin(); at != groups_.end();) {
    if (belongs(at->first, at->second.place) || at->second.group->raft() != nullptr) {
      ++at;
      continue;
    }
    leftovers_.add(at->second.place, std::move(at->second.group));
    at = groups_.erase(at);
  }
  for (auto at = received_.begin(); at != received_.end();) {
    if (!belongs(at->first, at->second.place)) {
      ++at;
      continue;
    }
    late_writes().note_moved_group(loop_.now());
    groups_.insert(received_.extract(at++));
  }
  for (const auto& [id, copy] : groups_) {
    if (const ShardRef* ref = find_shard(copy.place)) follow_range(*ref, *copy.group);
  }
  begin_settling();
}

Task<Result<Group*>> GroupHost::receive(engine::GroupId id, control::ReplicaEntry place, CancelToken cancel) {
  CO_TRY(co_await leftovers_.wait_gone(place, id, cancel));
  const auto ref = std::ranges::find_if(
      shards_, [&](const ShardRef& shard) { return shard.device == place.device && shard.number == place.shard; });
  if (ref == shards_.end()) co_return Error(Errc::invalid_argument, "this node has no such shard");
  ASSERT(!received_.contains(id) && !belongs(id, place));
  auto group = co_await open_group(*ref, id, As::copy);
  if (const Result<void> health = group->status().health; !health) {
    co_await group->close();
    co_return health.error();
  }
  Group* copy = group.get();
  received_.emplace(id, Copy{place, std::move(group)});
  co_return copy;
}

Group* GroupHost::received(engine::GroupId group) const {
  const auto found = received_.find(group);
  return found == received_.end() ? nullptr : found->second.group.get();
}

void GroupHost::drop_received(engine::GroupId group) {
  const auto found = received_.find(group);
  if (found == received_.end()) return;
  leftovers_.add(found->second.place, std::move(found->second.group));
  received_.erase(found);
}

Result<Group*> GroupHost::find(engine::GroupId group, uint64_t client_epoch) {
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry != nullptr && client_epoch != 0 && client_epoch < entry->epoch) {
    return Error(Errc::stale_epoch, fmt::format("group {} has changed", group.value));
  }
  if (Group* found = own(group)) {
    // A replica without a log has no vote to withhold, so it refuses requests while its state may be outdated.
    const bool is_rejoining = peers_ != nullptr && peers_->gate().closed && map_.is_cluster();
    if ((is_rejoining || !distrusted_.empty()) && !found->replicated() && entry != nullptr && !map_.is_coded(group)) {
      const Id128 device = groups_.find(group)->second.place.device;
      if (is_distrusted(device, group) && entry->recovered <= distrusted_.at(device).epoch) {
        return Error(Errc::unavailable,
                     fmt::format("the only replica of group {} has gone back to an earlier state; see cairn health",
                                 group.value));
      }
      if (is_rejoining) return Error(Errc::unavailable, "this node has not rejoined its cluster yet");
    }
    // The newer map may have begun a group anew whose device is lost.
    if (client_epoch <= map_.epoch || found->replicated() || found->status().health) return found;
    if (found->status().health.code() == Errc::no_space) return found;
    return Error(Errc::unavailable, "this node has an older cluster map; try again");
  }
  const auto is_here = [this](const control::ReplicaEntry& place) { return find_shard(place) != nullptr; };
  const bool is_opening = entry != nullptr && std::ranges::any_of(entry->replicas, is_here);
  if (client_epoch != 0 && client_epoch < map_.epoch && !is_opening) {
    return Error(Errc::stale_epoch, fmt::format("group {} is not on this node", group.value));
  }
  return Error(Errc::unavailable, fmt::format("group {} is not served here", group.value));
}

Group* GroupHost::best_copy(Copies::const_iterator first) const {
  const engine::GroupId id = first->first;
  if (const auto second = std::next(first); second == groups_.end() || second->first != id)
    return first->second.group.get();
  // A leader on a stalled device may not know yet that it is deposed.
  const auto rank = [&](const Copy& copy) {
    const RaftLog* log = copy.group->raft();
    if (log == nullptr)
      return std::tuple(map_.is_coded(id) && copy.place == map_.groups[id.value].replicas.front(), uint64_t{0}, false,
                        false);
    const bool works = log->health().has_value();
    return std::tuple(works, log->term().value, log->raft().role() == raft::Role::leader, !log->state().copying);
  };
  const Copy* best = &first->second;
  for (auto at = std::next(first); at != groups_.end() && at->first == id; ++at) {
    if (rank(*best) < rank(at->second)) best = &at->second;
  }
  return best->group.get();
}

Group* GroupHost::addressed(engine::GroupId group, std::string_view tail) const {
  if (tail.empty()) return own(group);
  const raft::MemberId member(parse_decimal<uint32_t>(tail).value_or(0));
  const auto found = find_copy(group, [member](const Copy& copy) { return copy.group->member() == member; });
  return found == groups_.end() ? nullptr : found->second.group.get();
}

void GroupHost::for_each(const std::function<void(Group&, const control::ReplicaEntry&)>& visit) const {
  for (const auto& [id, copy] : groups_) visit(*copy.group, copy.place);
}

uint32_t GroupHost::load_of(const Group& group) {
  const ClientState at_followers = group.raft() != nullptr ? group.raft()->followers_clients() : ClientState::idle;
  return std::to_underlying(stricter(client_load().state(), at_followers)) |
         (group.shard().is_slow() ? BackgroundScheduler::kSlowDisk : 0);
}

CopyRate& GroupHost::copy_rate() { return catch_ups_->rate(); }

RaftLog* GroupHost::log_of(engine::GroupId group, raft::MemberId member) const {
  const auto found = find_copy(group, [member](const Copy& copy) {
    const RaftLog* log = copy.group->raft();
    if (log != nullptr) log->prefetch();
    return log != nullptr && log->state().self == member;
  });
  return found == groups_.end() ? nullptr : found->second.group->raft();
}

Duration GroupHost::stalled_for(engine::GroupId group, const RaftLog& log) const {
  if (fitness_.stalled_devices.empty()) return {};
  const auto own = find_copy(group, [&](const Copy& copy) { return copy.group->raft() == &log; });
  const auto found = fitness_.stalled_devices.find(own->second.place.device);
  return found == fitness_.stalled_devices.end() ? Duration{} : found->second;
}

CopyStatus GroupHost::copies() const { return catch_ups_ == nullptr ? CopyStatus() : catch_ups_->status(); }

std::vector<Group*> GroupHost::groups() const {
  std::vector<Group*> out;
  out.reserve(groups_.size());
  for (const auto& [id, copy] : groups_) out.push_back(copy.group.get());
  return out;
}

}  // namespace cairn::replica
