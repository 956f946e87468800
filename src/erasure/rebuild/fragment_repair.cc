#include "erasure/rebuild/fragment_repair.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "engine/placement_hash.h"
#include "erasure/decoding.h"
#include "mem/compare.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"
#include "replica/copy_rate.h"

namespace cairn::erasure {
namespace {

// Longer than the deletes of one stripe can be apart.
constexpr Duration kDeletesRememberedFor = seconds(90);
constexpr size_t kMostRememberedDeletes = 1 << 17;
// A move, or a rebuild that crowds a device, leaves this part of a shard to clients.
constexpr uint64_t kKeptFreeDivisor = 32;
// A companion that takes longer is left to its own rebuild for a while.
constexpr Duration kCompanionTimeout = seconds(5);
constexpr engine::Extent kWholeFragment{0, kFragmentBytes};

bool shares_device_within_set(const control::ClusterMap& map, engine::GroupId group) {
  return std::ranges::any_of(control::set_of(map, group), [&](engine::GroupId other) {
    return other != group && owner_of(map, other).place.device == owner_of(map, group).place.device;
  });
}

bool has_room_for_rebuild(FragmentClient& client, const replica::Group& group, uint32_t fragment_bytes) {
  const engine::SpaceUsage usage = group.status().usage;
  const uint64_t free_bytes = usage.free_bytes + usage.freeing_bytes;
  if (free_bytes >= usage.reserve_bytes + usage.total_bytes / kKeptFreeDivisor) return true;
  // Clients could fill the lost device up to its reserve, so a replacement of the same size needs as much.
  return free_bytes >= usage.reserve_bytes + fragment_bytes && rebuilds_by_decoding(client, group.id()) &&
         !shares_device_within_set(client.map(), group.id());
}

// The k positions to decode `targets` from. They vary with the stripe, because the busiest source bounds a rebuild.
Positions rebuild_sources(const control::ClusterMap& map, const std::vector<engine::ChunkId>& targets) {
  const control::ErasureCode code = map.code_of(control::pool_of(targets.front()));
  std::vector<uint32_t> others;
  for (uint32_t position = 0; position < code.width(); ++position) {
    if (std::ranges::count(targets, position, &control::position_of) == 0) others.push_back(position);
  }
  const size_t first = engine::chunk_hash(targets.front());
  Positions sources = 0;
  for (size_t i = 0; i < code.data && i < others.size(); ++i)
    sources |= position_bit(others[(first + i) % others.size()]);
  return sources;
}

class RepairMark {
 public:
  RepairMark(std::multiset<engine::ChunkId>& marks, const engine::ChunkId& fragment)
      : marks_(marks), mark_(marks.insert(fragment)) {}
  RepairMark(const RepairMark&) = delete;
  RepairMark& operator=(const RepairMark&) = delete;
  ~RepairMark() { marks_.erase(mark_); }

 private:
  std::multiset<engine::ChunkId>& marks_;
  std::multiset<engine::ChunkId>::iterator mark_;
};

}  // namespace

Task<Result<void>> store_fragment(replica::Group* group, engine::ChunkId fragment, mem::BufChain bytes,
                                  CancelToken cancel) {
  if (bytes.empty()) return group->chunk_clone({}, fragment, replica::Group::CloneTo::any, cancel);
  return group->chunk_write(fragment, 0, std::move(bytes), cancel);
}

FragmentRepair::FragmentRepair(replica::GroupHost& host, Stripes& stripes, Registry& registry)
    : host_(host),
      stripes_(stripes),
      client_(stripes.fragments()),
      suspects_(stripes.suspects()),
      budget_bytes_(client_.pool().total_bytes() / 8),
      budget_(client_.loop(), budget_bytes_),
      rebuilt_(client_.loop()),
      read_bytes_(registry.counter("erasure_repair_read_bytes_total",
                                   "Bytes that were read to rebuild or verify fragments by decoding")),
      repaired_bytes_(
          registry.counter("erasure_repaired_bytes_total", "Bytes of fragments that were rebuilt or moved here")) {}

Result<replica::Group*> FragmentRepair::owner_here(const engine::ChunkId& fragment) const {
  const Holder owner = owner_of(host_.map(), host_.map().group_of_chunk(fragment));
  if (replica::Group* group = host_.own_at(owner.group, owner.place)) return group;
  return Error(Errc::stale_epoch, "the fragment's position is not open here");
}

uint64_t FragmentRepair::budget_for(const engine::ChunkId& fragment, size_t computed) const {
  return std::min(budget_bytes_,
                  (host_.map().code_of(control::pool_of(fragment)).data + computed) * stripes_.fragment_bytes());
}

void FragmentRepair::note_delete(const engine::ChunkId& fragment) {
  const Time now = client_.loop().now();
  while (!deleted_order_.empty() && (deleted_order_.front().first + kDeletesRememberedFor < now ||
                                     deleted_order_.size() >= kMostRememberedDeletes)) {
    const engine::ChunkId oldest = deleted_order_.front().second;
    deleted_order_.pop_front();
    if (in_repair_.contains(oldest)) {
      deleted_order_.emplace_back(now, oldest);
    } else {
      deleted_.erase(oldest);
    }
  }
  if (deleted_.insert(fragment).second) deleted_order_.emplace_back(now, fragment);
}

Task<bool> FragmentRepair::may_still_exist(engine::ChunkId fragment, CancelToken cancel) {
  const control::ErasureCode code = host_.map().code_of(control::pool_of(fragment));
  uint32_t possible = 1;
  for (uint32_t position = 0; position < code.width() && possible < code.data; ++position) {
    if (position == control::position_of(fragment)) continue;
    const engine::ChunkId other = control::fragment_of(fragment, position);
    const Holder owner = owner_of(host_.map(), host_.map().group_of_chunk(other));
    Errc outcome = Errc::unavailable;
    if (!client_.is_down(owner))
      outcome = (co_await client_.read_at(owner, other, {}, Use::rebuild, {.cancel = cancel})).code();
    if (outcome == Errc::ok) co_return true;
    if (outcome != Errc::not_found || source_of(host_.map(), owner.group)) ++possible;
  }
  co_return possible >= code.data;
}

Task<Result<mem::BufChain>> FragmentRepair::copy(engine::ChunkId fragment, CancelToken cancel) {
  const std::optional<Holder> source = source_of(host_.map(), host_.map().group_of_chunk(fragment));
  if (!source) co_return Error(Errc::not_found);
  if (client_.is_down(*source)) co_return Error(Errc::unavailable, "the source of the rebuild does not respond");
  // As a rule, deletes don't reach the source.
  if (!has_lost_fragments(host_.map(), source->group) && !co_await may_still_exist(fragment, cancel))
    co_return Error(Errc::not_found);
  co_return co_await client_.read_at(*source, fragment, kWholeFragment, Use::rebuild, {.cancel = cancel});
}

// As long as the stripe's parity, since only the object's record knows better.
Task<Result<std::vector<mem::BufChain>>> FragmentRepair::compute(std::vector<engine::ChunkId> fragments,
                                                                 Gathered sources, CancelToken cancel) {
  const control::ErasureCode code = host_.map().code_of(control::pool_of(fragments.front()));
  std::vector<uint32_t> targets(fragments.size());
  std::ranges::transform(fragments, targets.begin(), &control::position_of);
  for (const mem::BufChain& source : sources.bytes) read_bytes_.add(source.size());
  if (sources.longest() == 0) co_return std::vector<mem::BufChain>(fragments.size());
  co_return co_await decode(&client_.pool(), code, &sources, std::move(targets), sources.longest(),
                            mem::Purpose::request, cancel);
}

Task<Result<std::vector<mem::BufChain>>> FragmentRepair::reconstruct(std::vector<engine::ChunkId> fragments,
                                                                     CancelToken cancel) {
  // The source of a companion may have its fragment, so the stripe must not count as deleted without asking it.
  const Positions excluded = position_bit(control::position_of(fragments.front()));
  CO_TRY(Gathered sources,
         co_await suspects_.gather_trusted(control::fragment_of(fragments.front(), 0), kWholeFragment, excluded,
                                           rebuild_sources(host_.map(), fragments), Use::rebuild, {.cancel = cancel}));
  co_return co_await compute(std::move(fragments), std::move(sources), cancel);
}

Task<std::vector<Companion>> FragmentRepair::lacking_companions(engine::ChunkId fragment, CancelToken cancel) {
  const control::ErasureCode code = host_.map().code_of(control::pool_of(fragment));
  std::vector<Companion> lacking;
  for (const Companion& other : companions_of(client_, fragment)) {
    if (lacking.size() + 1 == code.parity || budget_for(fragment, lacking.size() + 2) == budget_bytes_) break;
    if (owner_here(other.fragment)) {
      if (needs_repair(other.fragment, Pace::as_rebuild).value_or(false)) lacking.push_back(other);
    } else {
      const CallContext context{.deadline = client_.loop().now() + kCompanionTimeout, .cancel = cancel};
      const Errc outcome = (co_await client_.read_at(other.owner, other.fragment, {}, Use::rebuild, context)).code();
      if (outcome == Errc::not_found) lacking.push_back(other);
    }
  }
  co_return lacking;
}

Task<Result<void>> FragmentRepair::offer(Companion companion, mem::BufChain bytes, CancelToken cancel) {
  if (owner_here(companion.fragment)) co_return co_await accept(companion.fragment, std::move(bytes), cancel);
  const CallContext context{.deadline = client_.loop().now() + kCompanionTimeout, .cancel = cancel};
  const Result<void> stored = co_await client_.offer(companion.owner, companion.fragment, std::move(bytes), context);
  if (stored.code() == Errc::timed_out || stored.code() == Errc::no_space) client_.mark_slow(companion.owner.place);
  co_return stored;
}

Task<Result<void>> FragmentRepair::accept(engine::ChunkId fragment, mem::BufChain bytes, CancelToken cancel) {
  CO_TRY(const bool is_needed, needs_repair(fragment, Pace::as_rebuild));
  if (!is_needed) co_return Result<void>();
  // The write would hold memory that the other devices need.
  const auto& stalled = host_.fitness().stalled_devices;
  const auto found = stalled.find(owner_of(host_.map(), host_.map().group_of_chunk(fragment)).place.device);
  if (found != stalled.end() && found->second >= replica::kDeviceStalledAfter)
    co_return Error(Errc::timed_out, "the device stalls");
  const RepairMark mark(in_repair_, fragment);
  co_return co_await store(fragment, std::move(bytes), cancel);
}

Task<Result<void>> FragmentRepair::store(engine::ChunkId fragment, mem::BufChain bytes, CancelToken cancel) {
  const uint64_t size = bytes.size();
  CO_TRY(replica::Group * group, owner_here(fragment));
  if (group->chunk_stat(fragment) || deleted_.contains(fragment)) co_return Result<void>();
  CO_TRY(co_await store_fragment(group, fragment, std::move(bytes), cancel));
  repaired_bytes_.add(size);
  if (!deleted_.contains(fragment)) co_return Result<void>();
  CO_TRY(group, owner_here(fragment));
  co_return co_await group->chunk_delete(fragment, cancel);
}

Task<Result<void>> FragmentRepair::pay(uint64_t read_bytes, uint64_t written_bytes, CancelToken cancel) {
  replica::CopyRate& rate = host_.copy_rate();
  if (rate.is_limited()) CO_TRY(co_await rate.take(read_bytes, cancel));
  co_return co_await rate.wait_for_turn(written_bytes, cancel);
}

Result<bool> FragmentRepair::needs_repair(const engine::ChunkId& fragment, Pace pace) const {
  TRY(const replica::Group* group, owner_here(fragment));
  if (group->chunk_stat(fragment) || deleted_.contains(fragment)) return false;
  if (pace != Pace::at_once && host_.map().find_group(group->id())->rebuilding &&
      !has_room_for_rebuild(client_, *group, stripes_.fragment_bytes()))
    return Error(Errc::no_space, "the position's new device is nearly full; add a device, or delete data");
  return true;
}

Task<Result<void>> FragmentRepair::repair(engine::ChunkId fragment, Pace pace, CancelToken cancel) {
  std::optional<Cost> cost;
  if (pace == Pace::as_rebuild) {
    CO_TRY(const bool is_needed, needs_repair(fragment, pace));
    if (!is_needed) co_return Result<void>();
    cost = co_await ask_companions(fragment, cancel);
  }
  if (!cost) {
    CO_TRY(cost, co_await restore_in_turn(fragment, pace, cancel));
  }
  if (pace != Pace::as_rebuild || cost->written_bytes == 0) co_return Result<void>();
  co_return co_await pay(cost->read_bytes, cost->written_bytes, cancel);
}

// It holds neither memory nor a stripe's turn meanwhile, and the callee asks nobody, so no cycle can form.
Task<std::optional<FragmentRepair::Cost>> FragmentRepair::ask_companions(engine::ChunkId fragment, CancelToken cancel) {
  if (budget_for(fragment, 2) == budget_bytes_ || !rebuilds_by_decoding(client_, host_.map().group_of_chunk(fragment)))
    co_return std::nullopt;
  const uint64_t sources = host_.map().code_of(control::pool_of(fragment)).data;
  for (const Companion& other : companions_of(client_, fragment)) {
    if (other.fragment > fragment || owner_here(other.fragment)) break;
    const CallContext context{.deadline = client_.loop().now() + kCompanionTimeout * 2, .cancel = cancel};
    if ((co_await client_.decode_at(other.owner, other.fragment, context)).code() == Errc::timed_out)
      client_.mark_slow(other.owner.place);
    const Result<replica::Group*> group = owner_here(fragment);
    if (!group) break;
    if (const auto stat = (*group)->chunk_stat(fragment)) co_return Cost{stat->size * sources, stat->size};
  }
  co_return std::nullopt;
}

Task<Result<FragmentRepair::Cost>> FragmentRepair::restore_in_turn(engine::ChunkId fragment, Pace pace,
                                                                   CancelToken cancel) {
  if (pace == Pace::at_once) co_return co_await restore(fragment, pace, cancel);
  const engine::ChunkId stripe = control::fragment_of(fragment, 0);
  // The wait is bounded, because the other repair may be writing to a device that hangs.
  for (Deadline until(client_.loop(), client_.loop().now() + kCompanionTimeout * 2, cancel);
       !rebuilding_.insert(stripe).second;) {
    if (!co_await rebuilt_.wait(until.token())) co_return co_await restore(fragment, pace, cancel);
  }
  const Result<Cost> cost = co_await restore(fragment, pace, cancel);
  rebuilding_.erase(stripe);
  rebuilt_.set();
  rebuilt_.reset();
  co_return cost;
}

Task<Result<FragmentRepair::Cost>> FragmentRepair::restore(engine::ChunkId fragment, Pace pace, CancelToken cancel) {
  CO_TRY(bool is_needed, needs_repair(fragment, pace));
  if (!is_needed) co_return Cost();
  const RepairMark mark(in_repair_, fragment);
  // A writer does not wait for this, because its stripe is new.
  if (pace != Pace::at_once) CO_TRY(co_await suspects_.wait_for_first_load(cancel));
  std::vector<Companion> companions;
  if (pace != Pace::at_once) companions = co_await lacking_companions(fragment, cancel);
  std::vector<engine::ChunkId> fragments{fragment};
  for (const Companion& other : companions) fragments.push_back(other.fragment);
  const size_t parity = host_.map().code_of(control::pool_of(fragment)).parity;
  const uint64_t budget = budget_for(fragment, suspects_.needs_cross_check(fragment) ? parity : fragments.size());
  CO_TRY(co_await budget_.take(budget, cancel));
  const uint64_t for_results = std::min<uint64_t>(budget, fragments.size() * stripes_.fragment_bytes());
  const Turn results_turn(budget_, for_results);
  std::optional<Turn> sources_turn(std::in_place, budget_, budget - for_results);
  CO_TRY(is_needed, needs_repair(fragment, pace));
  if (!is_needed) co_return Cost();
  Result<mem::BufChain> copied = co_await copy(fragment, cancel);
  const Errc of_source = copied.code();
  Result<std::vector<mem::BufChain>> bytes = std::vector<mem::BufChain>();
  if (copied) {
    bytes->push_back(*std::move(copied));
  } else {
    bytes = co_await reconstruct(fragments, cancel);
  }
  // The next stripe is read while this one is written, also if the budget has room for only a few.
  sources_turn.reset();
  // With the source's fragment the stripe may have enough.
  if (bytes.code() == Errc::not_found && of_source != Errc::not_found && of_source != Errc::corrupt &&
      co_await may_still_exist(fragment, cancel)) {
    co_return Error(Errc::unavailable, "only the source of the rebuild may have a fragment, and it does not respond");
  }
  if (!bytes) co_return std::move(bytes).error();
  const uint64_t size = bytes->front().size();
  const uint64_t written_bytes = size * bytes->size();
  // A companion that fails here is left to the rebuild of its own position.
  const FragmentClient::Results stored =
      co_await client_.for_each(position_bit(static_cast<uint32_t>(bytes->size())) - 1, [&](uint32_t i) {
        return i == 0 ? store(fragment, std::move((*bytes)[i]), cancel)
                      : offer(companions[i - 1], std::move((*bytes)[i]), cancel);
      });
  // A companion that has restarted meanwhile has forgotten the delete.
  if (deleted_.contains(fragment)) {
    for (const Companion& other : companions)
      (void)co_await client_.remove(other.fragment,
                                    {.deadline = client_.loop().now() + kCompanionTimeout, .cancel = cancel});
  }
  CO_TRY(stored.front());
  co_return Cost{of_source == Errc::ok ? size : size * host_.map().code_of(control::pool_of(fragment)).data,
                 written_bytes};
}

Task<Result<bool>> FragmentRepair::verify(engine::ChunkId fragment, CancelToken cancel) {
  uint64_t size = 0;
  bool is_same = false;
  {
    const uint64_t budget = budget_for(fragment);
    CO_TRY(co_await budget_.take(budget, cancel));
    const Turn turn(budget_, budget);
    // A wrong parity fragment among the sources would put the blame on this one.
    const Positions excluded = position_bit(control::position_of(fragment)) | suspects_.in_stripe(fragment);
    CO_TRY(Gathered sources, co_await gather(&client_, control::fragment_of(fragment, 0), kWholeFragment, excluded, 0,
                                             Use::rebuild, {.cancel = cancel}));
    CO_TRY(const auto computed, co_await compute(std::vector(1, fragment), std::move(sources), cancel));
    CO_TRY(replica::Group * group, owner_here(fragment));
    CO_TRY(const mem::BufChain stored,
           co_await group->chunk_read(fragment, 0, kFragmentBytes, cancel, mem::Purpose::request));
    size = stored.size();
    is_same = !mem::first_difference(computed.front(), stored);
  }
  const uint64_t read_bytes = size * host_.map().code_of(control::pool_of(fragment)).data;
  CO_TRY(co_await pay(read_bytes, read_bytes, cancel));
  co_return is_same;
}

}  // namespace cairn::erasure
