#include "erasure/scrub/suspect_parity.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "erasure/scrub/cross_check.h"
#include "erasure/scrub/mismatch_keys.h"
#include "erasure/scrub/mismatch_record.h"

namespace cairn::erasure {
namespace {

constexpr Duration kShortestReloadInterval = seconds(3);
// Nodes of 16 reactors then make about 50 requests a second in all.
constexpr Duration kReloadIntervalPerNode = milliseconds(400);
// Longer than an election takes.
constexpr Duration kSuspectsLoadTimeout = seconds(5);
constexpr int64_t kFirstLoadsPerInterval = 6;
// A full list is costly to load, and the stripes that it lacks are cross-checked anyway.
constexpr Duration kFullListReloadInterval = seconds(60);

}  // namespace

Duration SuspectParity::reload_interval(const control::ClusterMap& map) {
  return std::max(kShortestReloadInterval, kReloadIntervalPerNode * static_cast<int64_t>(map.nodes.size()));
}

void SuspectParity::start() {
  if (scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&SuspectParity::run, this);
}

Task<void> SuspectParity::close() {
  co_await scope_.close();
  tried_.set();
}

Task<Result<void>> SuspectParity::wait_for_first_load(CancelToken cancel) {
  start();
  co_return co_await tried_.wait(cancel);
}

Task<Result<void>> SuspectParity::reload() {
  const CallContext context{.deadline = client_.loop().now() + kSuspectsLoadTimeout, .cancel = scope_.token()};
  CO_TRY(fragments_, co_await read_mismatches(&client_, context));
  std::erase_if(fragments_, [this](const engine::ChunkId& one) { return !is_in_coded_pool(client_.map(), one); });
  co_return Result<void>{};
}

Task<void> SuspectParity::run() {
  Loop& loop = client_.loop();
  Duration pause;
  do {
    if (co_await reload()) has_loaded_ = true;
    pause = reload_interval(client_.map());
    if (is_full()) pause = std::max(pause, kFullListReloadInterval);
    if (!has_loaded_) pause = nanoseconds(pause.ns / kFirstLoadsPerInterval);
    tried_.set();
    // Reactors that reload in step would look like active clients, to which rebuilds yield.
    pause = pause - nanoseconds(static_cast<int64_t>(loop.rng().below(static_cast<uint64_t>(pause.ns / 3))));
  } while (co_await loop.sleep(pause, scope_.token()));
}

bool SuspectParity::is_full() const { return fragments_.size() >= kMostRecordedMismatches; }

Positions SuspectParity::in_stripe(const engine::ChunkId& stripe) const {
  if (fragments_.empty()) return 0;
  const control::ErasureCode code = client_.map().code_of(control::pool_of(stripe));
  Positions suspects = 0;
  for (uint32_t position = code.data; position < code.width(); ++position) {
    if (fragments_.contains(control::fragment_of(stripe, position))) suspects |= position_bit(position);
  }
  return suspects;
}

bool SuspectParity::needs_cross_check(const engine::ChunkId& stripe) const {
  return in_stripe(stripe) == 0 ? !has_loaded_ || is_full() : is_disputed(stripe);
}

bool SuspectParity::is_disputed(const engine::ChunkId& stripe) const {
  const Positions suspects = in_stripe(stripe);
  if (suspects == 0) return false;
  return std::cmp_equal(std::popcount(suspects), client_.map().code_of(control::pool_of(stripe)).parity);
}

Task<Result<Gathered>> SuspectParity::gather_trusted(engine::ChunkId stripe, engine::Extent range, Positions excluded,
                                                     Positions preferred, Use use, CallContext context) {
  const Positions suspects = in_stripe(stripe);
  if (needs_cross_check(stripe)) {
    const Confirmation confirmation = suspects == 0 ? Confirmation::if_possible : Confirmation::required;
    co_return co_await gather_agreeing(&client_, stripe, range, excluded, confirmation, use, context);
  }
  Result<Gathered> sources = co_await gather(&client_, stripe, range, excluded | suspects, preferred, use, context);
  if (suspects == 0 || sources.code() != Errc::not_found) co_return sources;
  // Callers take not_found for a deleted stripe.
  CO_TRY(co_await gather(&client_, stripe, {}, excluded, 0, use, context));
  co_return untrusted_stripe(Errc::corrupt, stripe);
}

}  // namespace cairn::erasure
