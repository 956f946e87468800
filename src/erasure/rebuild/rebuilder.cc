#include "erasure/rebuild/rebuilder.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "erasure/rebuild/list_merge.h"
#include "reactor/deadline.h"
#include "reactor/parallel.h"

namespace cairn::erasure {
namespace {

constexpr Duration kRebuilderPoll = milliseconds(500);
// The groups of a new map open a moment after it has arrived.
constexpr Duration kFirstRebuilderPoll = milliseconds(5);
constexpr Duration kFirstRetryPause = milliseconds(250);
constexpr Duration kLongestRetryPause = seconds(8);
constexpr Duration kTellTimeout = seconds(1);
// A survey may get a position's report just before it is told of missed writes, and the teller's just after.
constexpr Duration kToldReportedFor = seconds(2);
constexpr size_t kPositionsAtOnce = 4;
constexpr size_t kRepairsAtOnce = 4;

uint64_t scrubs_of(const replica::GroupHost& host, const control::ReplicaEntry& place) {
  const engine::Shard* shard = shard_at(host, place);
  return shard == nullptr ? 0 : shard->scrub_status().passes;
}

// A full metadata store stops no repair that has room.
bool is_working(const replica::Group& group) {
  const Errc health = group.status().health.code();
  return health == Errc::ok || health == Errc::no_space;
}

}  // namespace

Rebuilder::Rebuilder(replica::GroupHost& host, FragmentClient& client, FragmentRepair& repair,
                     ParityScrub& parity_scrub)
    : host_(host),
      client_(client),
      repair_(repair),
      parity_scrub_(parity_scrub),
      wanted_(client.loop()),
      scope_(client.loop()) {}

Task<void> Rebuilder::run() {
  Loop& loop = client_.loop();
  uint64_t epoch = 0;
  for (Duration poll; !scope_.token().cancelled();) {
    wanted_.reset();
    const bool is_new_map = std::exchange(epoch, host_.map().epoch) != host_.map().epoch;
    if (is_new_map) poll = kFirstRebuilderPoll;
    const bool has_coded_pools =
        std::ranges::any_of(host_.map().pools, [](const auto& pool) { return static_cast<bool>(pool.code); });
    if (has_coded_pools) {
      follow_groups();
      start_work();
      parity_scrub_.poll();
      if (short_stripes_.is_due()) scope_.spawn(&ShortStripes::confirm, &short_stripes_, scope_.token());
    }
    Deadline next(loop, has_coded_pools ? loop.now() + poll : Time::never(), scope_.token());
    if (!co_await wanted_.wait(next.token())) poll = std::min(poll * 2, kRebuilderPoll);
    co_await loop.yield();  // work that ends at once has set the event again
  }
}

bool Rebuilder::is_current(const Position& position, const replica::Group& group) const {
  return position.opened_at == group.opened_at() && position.placed == host_.map().groups[group.id().value].placed;
}

Rebuilder::Position& Rebuilder::position_of(const replica::Group& group) {
  PositionPtr& known = positions_[group.id()];
  if (known != nullptr && is_current(*known, group)) return *known;
  if (known != nullptr) known->gone = true;
  const control::GroupEntry& entry = host_.map().groups[group.id().value];
  known =
      std::make_shared<Position>(group.id(), group.opened_at(), entry.placed, scrubs_of(host_, entry.replicas.front()));
  // What it had to tell them is forgotten.
  for (uint32_t other = 0; other < host_.map().code_of(entry.pool).width(); ++other) {
    if (other != entry.position) known->others[other].any_other = true;
  }
  return *known;
}

void Rebuilder::follow_groups() {
  const control::ClusterMap& map = host_.map();
  std::map<engine::GroupId, PositionPtr> owned;
  host_.for_each([&](replica::Group& group, const control::ReplicaEntry& place) {
    if (!map.is_coded(group.id()) || place != map.groups[group.id().value].replicas.front() || !is_working(group))
      return;
    Position& position = position_of(group);
    owned[group.id()] = positions_[group.id()];
    const uint64_t scrubs = scrubs_of(host_, place);
    position.compare_due |= std::exchange(position.scrubs, scrubs) < scrubs;
  });
  for (const auto& [id, position] : positions_) position->gone = !owned.contains(id);
  positions_ = std::move(owned);
}

void Rebuilder::add_own(const replica::Group& group, const MissingStripes& missing) {
  Position& position = position_of(group);
  position.own.merge(missing);
  position.doubts += missing.any_other ? 1 : 0;
  // A position that has returned may have what the last attempt lacked.
  if (missing.any_other) position.retry_at = {};
  wake();
}

void Rebuilder::add_others(const replica::Group& group, const engine::ChunkId& stripe, Positions lacking) {
  Position& position = position_of(group);
  for (uint32_t other = 0; other < host_.map().code_of(control::pool_of(stripe)).width(); ++other) {
    if ((lacking & position_bit(other)) != 0) position.others[other].merge({.named = {stripe}, .certain = true});
  }
}

Rebuilder::Status Rebuilder::status_of(const replica::Group& group) const {
  const auto found = positions_.find(group.id());
  if (found == positions_.end() || !is_current(*found->second, group))
    return {.unchecked = is_working(group) ? ~Positions{0} : 0};
  const Position& position = *found->second;
  Status status{.placed = position.placed,
                .checking = position.is_checking || !position.own.empty(),
                .behind = position.is_behind || position.own.certain,
                .lacking = client_.loop().now() < position.told_at + kToldReportedFor ? position.told : 0,
                .obstacle = position.obstacle,
                .doubts = position.was_complete ? position.doubts : 0};
  for (const auto* untold : {&position.others, &position.telling}) {
    for (const auto& [other, missing] : *untold)
      (missing.certain ? status.lacking : status.unchecked) |= position_bit(other);
  }
  return status;
}

Rebuilder::Progress Rebuilder::progress() const {
  if (!repairs_began_) return {};
  return {.bytes = repair_.repaired_bytes() - repairs_began_->second,
          .time = client_.loop().now() - repairs_began_->first};
}

void Rebuilder::start_work() {
  const control::ClusterMap& map = host_.map();
  const Time now = client_.loop().now();
  // The weakest sets first, and routine checks last.
  std::vector<std::tuple<bool, ptrdiff_t, PositionPtr>> due;
  std::vector<PositionPtr> tellers;
  bool is_repairing = false;
  for (const auto& [id, position] : positions_) {
    is_repairing |= position->is_behind || position->own.certain || map.groups[id.value].rebuilding;
    if (!position->others.empty() && position->telling.empty() && position->tell_at <= now) tellers.push_back(position);
    const bool has_work = !position->own.empty() || position->compare_due;
    if (position->working || !has_work || now < position->retry_at) continue;
    const auto is_weak = [&](engine::GroupId other) {
      return map.groups[other.value].rebuilding || client_.is_down(owner_of(map, other));
    };
    due.emplace_back(position->own.empty(), -std::ranges::count_if(control::set_of(map, id), is_weak), position);
  }
  if (!is_repairing) repairs_began_.reset();
  if (is_repairing && !repairs_began_) repairs_began_.emplace(now, repair_.repaired_bytes());
  std::ranges::sort(
      due, {}, [](const auto& one) { return std::tuple(std::get<0>(one), std::get<1>(one), std::get<2>(one)->group); });
  for (const PositionPtr& position : tellers) scope_.spawn(&Rebuilder::tell_others, this, position);
  for (const auto& [is_routine, weakness, position] : due) {
    if (is_routine ? rebuilds_ + checks_ == 0 : work_like(*position) < kPositionsAtOnce)
      scope_.spawn(&Rebuilder::work, this, position);
  }
}

size_t& Rebuilder::work_like(const Position& position) {
  return host_.map().groups[position.group.value].rebuilding ? rebuilds_ : checks_;
}

Task<void> Rebuilder::tell_others(PositionPtr position) {
  position->telling = std::exchange(position->others, {});
  for (const auto& [other, missing] : position->telling) {
    const Holder owner = owner_of(host_.map(), control::set_of(host_.map(), position->group)[other]);
    const auto doubt = !missing.any_other ? methods::Doubt::none
                       : missing.certain  ? methods::Doubt::lacks_many
                                          : methods::Doubt::may_lack_any;
    const CallContext context{.deadline = client_.loop().now() + kTellTimeout, .cancel = scope_.token()};
    const bool told =
        !client_.is_down(owner) &&
        co_await client_.check(owner, std::vector(missing.named.begin(), missing.named.end()), doubt, context);
    if (told && missing.certain) {
      const Time now = client_.loop().now();
      if (std::exchange(position->told_at, now) + kToldReportedFor <= now) position->told = 0;
      position->told |= position_bit(other);
    }
    if (told) continue;
    position->others[other].merge(missing);
    position->tell_at = client_.loop().now() + kFirstRetryPause;
  }
  position->telling.clear();
}

Task<void> Rebuilder::work(PositionPtr position) {
  position->working = true;
  size_t& working = ++work_like(*position);
  const uint32_t doubts = position->doubts;
  const MissingStripes missing = std::exchange(position->own, {});
  position->is_checking = !missing.empty();
  position->is_behind = missing.certain;
  MissingStripes left;
  if (std::exchange(position->compare_due, false) || missing.any_other) {
    co_await compare(position.get(), &left);
    left.certain |= left.any_other && missing.certain;
  }
  co_await repair_all(position.get(), {missing.named.begin(), missing.named.end()}, missing.certain, &left);
  if (left.empty()) {
    position->obstacle.clear();
    position->was_complete = true;
    position->doubts -= doubts;
  } else if (const control::ErasureCode code = host_.map().code_of(host_.map().groups[position->group.value].pool);
             code.parity >= code.data) {
    // k absent holders might have any stripe, so only a comparison can tell that one has been deleted.
    left.any_other = true;
  }
  position->retry_pause =
      left.empty() ? Duration{} : std::clamp(position->retry_pause * 2, kFirstRetryPause, kLongestRetryPause);
  position->retry_at = std::max(position->retry_at, client_.loop().now() + position->retry_pause);
  position->own.merge(left);
  position->is_checking = position->is_behind = position->working = false;
  --working;
  wake();
}

Task<void> Rebuilder::compare(Position* position, MissingStripes* left) {
  for (std::optional<engine::ChunkId> after(std::in_place); after && !position->gone;) {
    Result<MergedPage> page = co_await merge_lists(&client_, position->group, *after, scope_.token());
    if (!page) {
      if (page.code() != Errc::stale_epoch) position->obstacle = page.error().message();
      left->any_other = true;
      co_return;
    }
    for (const engine::ChunkId& stripe : page->undecided) left->add(stripe);
    short_stripes_.add(page->short_of_fragments, host_.map().groups[position->group.value].position);
    left->any_other |= page->may_hide_stripes;
    position->was_complete &= page->undecided.empty();
    if (!page->undecided.empty() || page->may_hide_stripes)
      position->obstacle = "positions that do not respond may have the fragments that it needs";
    position->is_behind |= !page->repairable.empty();
    co_await repair_all(position, std::move(page->repairable), true, left);
    after = page->next;
  }
}

Task<void> Rebuilder::repair_all(Position* position, std::vector<engine::ChunkId> stripes, bool certain,
                                 MissingStripes* left) {
  const auto repair = [&](size_t i) { return repair_stripe(position, stripes[i], certain, left); };
  (void)co_await in_parallel(client_.loop(), stripes.size(), repair, kRepairsAtOnce);
}

// A stripe that can't be repaired is added to `left`. The only error is that the work has to end.
Task<Result<void>> Rebuilder::repair_stripe(Position* position, engine::ChunkId stripe, bool certain,
                                            MissingStripes* left) {
  if (position->gone || scope_.token().cancelled()) co_return Error(Errc::cancelled);
  const engine::ChunkId fragment = control::fragment_of(stripe, host_.map().groups[position->group.value].position);
  // After a split the new group compares its own list.
  if (!host_.map().holds(position->group, fragment)) co_return Result<void>();
  const Result<void> repaired = co_await repair_.repair(fragment, FragmentRepair::Pace::as_rebuild, scope_.token());
  if (repaired || repaired.code() == Errc::not_found) co_return Result<void>();
  left->add(stripe);
  left->certain |= certain;
  position->obstacle = repaired.error().message();
  co_return Result<void>();
}

}  // namespace cairn::erasure
