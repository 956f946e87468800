#include "erasure/rebuild/fragment_repair.h"

#include <algorithm>

#include "erasure/decoding.h"
#include "mem/compare.h"
#include "reactor/turn.h"
#include "replica/copy_rate.h"

namespace cairn::erasure {
namespace {

// Longer than the deletes of one stripe can be apart, and than a repair takes.
constexpr Duration kDeletesRememberedFor = seconds(90);
constexpr size_t kMostRememberedDeletes = 1 << 17;
// A rebuild leaves this part of a shard to clients.
constexpr uint64_t kKeptFreeDivisor = 32;
constexpr engine::Extent kWholeFragment{0, kFragmentBytes};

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
      budget_bytes_(client_.pool().total_bytes() / 8),
      budget_(client_.loop(), budget_bytes_),
      repaired_bytes_(
          registry.counter("erasure_repaired_bytes_total", "Bytes of fragments that were rebuilt or moved here")) {}

Result<replica::Group*> FragmentRepair::owner_here(const engine::ChunkId& fragment) const {
  const Holder owner = owner_of(host_.map(), host_.map().group_of_chunk(fragment));
  if (replica::Group* group = host_.own_at(owner.group, owner.place)) return group;
  return Error(Errc::stale_epoch, "the fragment's position is not open here");
}

uint64_t FragmentRepair::budget_for(const engine::ChunkId& fragment) const {
  return std::min(budget_bytes_,
                  uint64_t{host_.map().code_of(control::pool_of(fragment)).data + 1} * stripes_.fragment_bytes());
}

void FragmentRepair::note_delete(const engine::ChunkId& fragment) {
  const Time now = client_.loop().now();
  while (!deleted_order_.empty() && (deleted_order_.front().first + kDeletesRememberedFor < now ||
                                     deleted_order_.size() >= kMostRememberedDeletes)) {
    deleted_.erase(deleted_order_.front().second);
    deleted_order_.pop_front();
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
  // Deletes don't reach the source.
  if (!co_await may_still_exist(fragment, cancel)) co_return Error(Errc::not_found);
  co_return co_await client_.read_at(*source, fragment, kWholeFragment, Use::rebuild, {.cancel = cancel});
}

// As long as the stripe's parity, since only the object's record knows better.
Task<Result<mem::BufChain>> FragmentRepair::compute(engine::ChunkId fragment, CancelToken cancel) {
  const uint32_t position = control::position_of(fragment);
  const control::ErasureCode code = host_.map().code_of(control::pool_of(fragment));
  CO_TRY(const Gathered sources, co_await gather(&client_, control::fragment_of(fragment, 0), kWholeFragment,
                                                 position_bit(position), 0, Use::rebuild, {.cancel = cancel}));
  if (sources.longest() == 0) co_return mem::BufChain();
  CO_TRY(auto decoded, co_await decode(&client_.pool(), code, &sources, std::vector(1, position), sources.longest(),
                                       mem::Purpose::request, cancel));
  co_return std::move(decoded.front());
}

Task<Result<void>> FragmentRepair::pay(uint64_t read_bytes, uint64_t written_bytes, CancelToken cancel) {
  replica::CopyRate& rate = host_.copy_rate();
  if (rate.is_limited()) CO_TRY(co_await rate.take(read_bytes, cancel));
  for (uint64_t paid = 0; paid < written_bytes && rate.yields(); paid += replica::CopyRate::kYieldingPieceBytes)
    CO_TRY(co_await rate.wait_for_gap(cancel));
  co_return Result<void>();
}

Task<Result<void>> FragmentRepair::repair(engine::ChunkId fragment, Pace pace, CancelToken cancel) {
  const uint64_t budget = budget_for(fragment);
  CO_TRY(co_await budget_.take(budget, cancel));
  std::optional<Turn> turn(std::in_place, budget_, budget);
  CO_TRY(replica::Group * group, owner_here(fragment));
  if (group->chunk_stat(fragment) || deleted_.contains(fragment)) co_return Result<void>();
  const engine::SpaceUsage usage = group->status().usage;
  if (pace == Pace::as_rebuild && host_.map().find_group(group->id())->rebuilding &&
      usage.free_bytes + usage.freeing_bytes < usage.reserve_bytes + usage.total_bytes / kKeptFreeDivisor) {
    co_return Error(Errc::no_space, "the position's new device is nearly full; add a device, or delete data");
  }
  Result<mem::BufChain> bytes = co_await copy(fragment, cancel);
  const Errc of_source = bytes.code();
  if (!bytes) bytes = co_await compute(fragment, cancel);
  // With the source's fragment the stripe may have enough.
  if (bytes.code() == Errc::not_found && of_source != Errc::not_found && of_source != Errc::corrupt &&
      co_await may_still_exist(fragment, cancel)) {
    co_return Error(Errc::unavailable, "only the source of the rebuild may have a fragment, and it does not respond");
  }
  if (!bytes) co_return std::move(bytes).error();
  const uint64_t size = bytes->size();
  CO_TRY(group, owner_here(fragment));
  CO_TRY(co_await store_fragment(group, fragment, *std::move(bytes), cancel));
  turn.reset();
  repaired_bytes_.add(size);
  if (deleted_.contains(fragment)) {
    CO_TRY(group, owner_here(fragment));
    CO_TRY(co_await group->chunk_delete(fragment, cancel));
  }
  if (pace == Pace::at_once) co_return Result<void>();
  co_return co_await pay(of_source == Errc::ok ? size : size * host_.map().code_of(control::pool_of(fragment)).data,
                         size, cancel);
}

Task<Result<bool>> FragmentRepair::verify(engine::ChunkId fragment, CancelToken cancel) {
  uint64_t size = 0;
  bool is_same = false;
  {
    const uint64_t budget = budget_for(fragment);
    CO_TRY(co_await budget_.take(budget, cancel));
    const Turn turn(budget_, budget);
    CO_TRY(const mem::BufChain computed, co_await compute(fragment, cancel));
    CO_TRY(replica::Group * group, owner_here(fragment));
    CO_TRY(const mem::BufChain stored,
           co_await group->chunk_read(fragment, 0, kFragmentBytes, cancel, mem::Purpose::request));
    size = stored.size();
    is_same = !mem::first_difference(computed, stored);
  }
  const uint64_t read_bytes = size * host_.map().code_of(control::pool_of(fragment)).data;
  CO_TRY(co_await pay(read_bytes, read_bytes, cancel));
  co_return is_same;
}

}  // namespace cairn::erasure
