#include "erasure/scrub/mismatch_record.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "base/health_codes.h"
#include "client/pagers.h"
#include "client/srpc_client.h"
#include "control/sets.h"
#include "erasure/scrub/mismatch_keys.h"
#include "erasure/scrub/parity_scrub.h"
#include "erasure/scrub/suspect_parity.h"
#include "kv/prefix_store.h"

namespace cairn::erasure {
namespace {

constexpr const char* kUnreadMismatchesKey = "parity/unread";

}  // namespace

Task<Result<std::set<engine::ChunkId>>> read_mismatches(FragmentClient* client, CallContext context) {
  std::set<engine::ChunkId> fragments;
  const std::string prefix(kMismatchKeys);
  const kv::ScanOptions range{.begin = prefix, .end = kv::prefix_end(prefix)};
  CO_TRY(const auto items, co_await client::scan_all(client->storage(), control::kSystemGroup, range, context));
  for (const kv::KeyValue& item : items) {
    const auto fragment = Id128::parse(std::string_view(item.key).substr(prefix.size()));
    if (fragment) fragments.insert(*fragment);
  }
  co_return fragments;
}

bool is_in_coded_pool(const control::ClusterMap& map, const engine::ChunkId& fragment) {
  const size_t pool = control::pool_of(fragment).value;
  return pool < map.pools.size() && !map.pools[pool].removed &&
         control::position_of(fragment) < map.pools[pool].code.width();
}

bool MismatchRecord::accepts(const engine::ChunkId& fragment) const {
  return fragments_.size() < kMostRecordedMismatches && !fragments_.contains(fragment);
}

void MismatchRecord::add(const engine::ChunkId& fragment, Positions suspects) {
  if (!accepts(fragment)) return;
  fragments_.insert(fragment);
  unsaved_[fragment] = suspects;
  has_failed_ = false;
  update_alarm();
  poll();
}

void MismatchRecord::reload_if_changed(const std::set<engine::ChunkId>& recorded) {
  if (recorded == last_recorded_) return;
  last_recorded_ = recorded;
  needs_reload_ |= std::ranges::any_of(recorded, [this](const engine::ChunkId& fragment) {
    return !fragments_.contains(fragment) && has_pool(fragment) && own_shard(fragment) != nullptr;
  });
}

void MismatchRecord::poll() {
  if (needs_load_) {
    alarms_.raise(kUnreadMismatchesKey, {.code = health_code::kSetsUnchecked,
                                         .what = "it has not read the results of earlier parity checks yet",
                                         .danger = "a known parity mismatch may be missing here",
                                         .cure = "resolve any other problems, then: cairn health --wait 1m"});
  }
  const bool has_work = needs_load_ || needs_reload_ || !fragments_.empty() || !unsaved_.empty();
  if (has_work && scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&MismatchRecord::run, this);
}

// The next poll repeats whatever fails.
Task<void> MismatchRecord::run() {
  has_failed_ = !co_await save();
  if (std::exchange(needs_load_, false) && !co_await load()) needs_load_ = true;
  if (std::exchange(needs_reload_, false) && !co_await load()) needs_reload_ = true;
  if (!needs_load_) alarms_.clear(kUnreadMismatchesKey);
  update_alarm();
  (void)co_await drop_deleted();
  update_alarm();
}

Task<Result<void>> MismatchRecord::save() {
  while (!unsaved_.empty()) {
    const auto [fragment, positions] = *unsaved_.begin();
    CO_TRY(co_await store(fragment, positions, true));
    known_to_all_at_ = client_.loop().now() + SuspectParity::reload_interval(client_.map()) + seconds(1);
    unsaved_.erase(fragment);
  }
  co_return Result<void>();
}

Task<Result<void>> MismatchRecord::load() {
  CO_TRY(const auto recorded, co_await read_mismatches(&client_, {.cancel = scope_.token()}));
  for (const engine::ChunkId& fragment : recorded) {
    if (has_pool(fragment) && own_shard(fragment) != nullptr) fragments_.insert(fragment);
  }
  co_return Result<void>();
}

// It stops at the first stripe that remains, since one is enough for the alarm.
Task<Result<void>> MismatchRecord::drop_deleted() {
  while (!fragments_.empty() && unsaved_.empty()) {
    const engine::ChunkId fragment = *fragments_.begin();
    const bool has_moved = has_pool(fragment) && own_shard(fragment) == nullptr;
    if (!has_moved) {
      if (!co_await is_deleted(fragment)) break;
      // The owners of the other positions may not know that theirs are recorded.
      CO_TRY(co_await store(fragment, ~Positions{0}, false));
    }
    fragments_.erase(fragment);
  }
  co_return Result<void>();
}

Task<bool> MismatchRecord::is_deleted(engine::ChunkId fragment) {
  if (!has_pool(fragment)) co_return true;
  const engine::Shard* shard = own_shard(fragment);
  if (shard == nullptr || !shard->health() || shard->stat(fragment)) co_return false;
  // The fragment may only be waiting for its rebuild.
  for (uint32_t position = 0; has_pool(control::fragment_of(fragment, position)); ++position) {
    const auto bytes = co_await client_.read(control::fragment_of(fragment, position), {0, engine::kPageBytes},
                                             Use::repair, {.cancel = scope_.token()});
    if (bytes.code() != Errc::not_found) co_return false;
  }
  co_return true;
}

Task<Result<void>> MismatchRecord::store(engine::ChunkId stripe, Positions positions, bool is_present) {
  kv::Batch batch;
  for (uint32_t position = 0; position < control::ErasureCode::kMaxWidth; ++position) {
    if ((positions & position_bit(position)) == 0) continue;
    kv::Mutation& mutation = batch.mutations.emplace_back();
    mutation.key = std::string(kMismatchKeys) + control::fragment_of(stripe, position).to_string();
    if (is_present) mutation.value.emplace();
  }
  co_return co_await client_.storage().kv_batch(control::kSystemGroup, std::move(batch), mem::Purpose::internal,
                                                {.cancel = scope_.token()});
}

const engine::Shard* MismatchRecord::own_shard(const engine::ChunkId& fragment) const {
  return shard_at(host_, owner_of(host_.map(), host_.map().group_of_chunk(fragment)).place);
}

void MismatchRecord::update_alarm() {
  if (fragments_.empty()) {
    alarms_.clear("parity");
    return;
  }
  alarms_.raise("parity",
                {.code = health_code::kParityMismatch,
                 .what = fmt::format("the parity of stripe {} does not match its data",
                                     control::fragment_of(*fragments_.begin(), 0).to_string()),
                 .danger = "one of its fragments is wrong, so its object survives fewer failures, or is unreadable",
                 .cure = "test the machines' memory. To list the objects that may be unreadable: cairn check lost. "
                         "Compare the pool's objects with their ETags or originals, and "
                         "upload the wrong or unreadable ones again; until then, replace no device. If all are "
                         "right and this remains: cairn bucket convert BUCKET --pool OTHER"});
}

}  // namespace cairn::erasure
