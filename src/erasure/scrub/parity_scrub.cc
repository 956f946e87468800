#include "erasure/scrub/parity_scrub.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "erasure/scrub/cross_check.h"
#include "erasure/scrub/mismatch_keys.h"
#include "erasure/scrub/signature_check.h"

namespace cairn::erasure {
namespace {

constexpr Duration kParityRetryPause = milliseconds(400);
// After so many failures a page is checked without signatures, and after twice as many the check is postponed.
constexpr uint32_t kSignatureAttempts = 4;
constexpr Duration kParityPostponement = seconds(3600);
// Unless it is requested, a data check never does without signatures, so trying again costs little.
constexpr Duration kDataCheckPostponement = seconds(60);
// A scheduled check works for a tenth of the time, and a requested one for half of it.
constexpr int64_t kScheduledRestFactor = 9;
constexpr Duration kLongestParityRest = seconds(2);
// The retry time of a check that waits for a data position to return.
constexpr Time kWhenDataReturns = Time::never();

bool is_data_position(const control::ClusterMap& map, engine::GroupId group) {
  const control::GroupEntry& entry = map.groups[group.value];
  return entry.position < map.code_of(entry.pool).data;
}

// Otherwise a check uses other parity in place of a data position, and says nothing about that position.
bool has_all_data_positions(FragmentClient& client, engine::GroupId group) {
  const control::ClusterMap& map = client.map();
  return std::ranges::all_of(control::set_of(map, group), [&](engine::GroupId other) {
    return !is_data_position(map, other) ||
           (!map.groups[other.value].rebuilding && !client.fails_probes(owner_of(map, other)));
  });
}

bool has_rebuilding_position(const control::ClusterMap& map, engine::GroupId group) {
  return map.is_coded(group) && std::ranges::any_of(control::set_of(map, group), [&](engine::GroupId other) {
           return map.groups[other.value].rebuilding;
         });
}

bool needs_parity_check(const control::ClusterMap& map, engine::GroupId group) {
  return map.is_coded(group) && !map.pools[map.groups[group.value].pool.value].removed &&
         !map.groups[group.value].replicas.empty();
}

bool has_fragments_here(const replica::GroupHost& host, const std::optional<Holder>& holder) {
  if (!holder) return false;
  const engine::Shard* shard = shard_at(host, holder->place);
  return shard != nullptr && shard->stored_bytes(holder->group) > 0;
}

// A check covers the owner's fragments, and so misses those that only the source of a move has yet.
std::string moving_group_reason(engine::GroupId group) {
  return fmt::format("group {} is being moved; scrub again when cairn health shows no more moves", group.value);
}

std::string unchecked_group_reason(engine::GroupId group, const std::string& cause) {
  return fmt::format("group {}: {}; fix what cairn health reports, then scrub again", group.value, cause);
}

}  // namespace

engine::Shard* shard_at(const replica::GroupHost& host, const control::ReplicaEntry& place) {
  for (const replica::GroupHost::ShardRef& ref : host.shards()) {
    if (ref.device == place.device && ref.number == place.shard) return ref.shard;
  }
  return nullptr;
}

ParityScrub::ParityScrub(replica::GroupHost& host, Stripes& stripes, FragmentRepair& repair, Registry& registry,
                         Alarms& alarms)
    : host_(host),
      client_(stripes.fragments()),
      suspects_(stripes.suspects()),
      repair_(repair),
      record_(host, client_, alarms),
      mismatches_(registry.counter("erasure_parity_mismatches_total",
                                   "Parity fragments that a scrub found not to match their stripe")),
      scope_(client_.loop()) {}

void ParityScrub::follow_scrubs() {
  const control::ClusterMap& map = host_.map();
  std::set<engine::GroupId> owned;
  std::map<const engine::Shard*, control::ReplicaEntry> places;
  std::set<const engine::Shard*> unchecked;
  const bool has_request = requested_positions() > 0;
  host_.for_each([&](const replica::Group& group, const control::ReplicaEntry& place) {
    if (!map.is_coded(group.id())) return;
    const control::GroupEntry& entry = map.groups[group.id().value];
    const bool is_data = is_data_position(map, group.id());
    if (place != entry.replicas.front()) return;
    const engine::Shard* shard = shard_at(host_, place);
    if (shard == nullptr || !shard->health()) return;
    owned.insert(group.id());
    if (!is_data && !checks_.contains(group.id())) record_.request_load();
    const engine::ScrubStatus scrub = shard->scrub_status();
    // A split takes stripes away from a check that may not have reached them.
    const bool joins_request = has_request && !entry.rebuilding && shard->split_children().contains(group.id());
    const Check first{.passes = scrub.passes, .may_be_pending = true, .starts_over = scrub.is_resumed || joins_request};
    Check& check = checks_.try_emplace(group.id(), first).first->second;
    bool is_due = std::exchange(check.passes, scrub.passes) < scrub.passes;
    if (check.may_be_pending) {
      const std::optional<uint64_t> checked = checked_.get(place);
      const bool was_interrupted = !is_due && checked && *checked < scrub.passes;
      check.starts_over |= was_interrupted && scrub.was_last_requested;
      is_due |= was_interrupted;
      check.may_be_pending = !checked && !is_due;
    }
    // A stripe that stays unreadable must not keep those before it from their next check.
    if (is_due && (std::exchange(check.is_repeat, false) || !check.after)) {
      check.after.emplace();
      check.repeat_after.reset();
    }
    if (check.retry_at == kWhenDataReturns && (is_due || has_all_data_positions(client_, group.id())))
      check.retry_at = {};
    places.emplace(shard, place);
    if (check.after || check.starts_over || check.may_be_pending) unchecked.insert(shard);
    if (scrub.asked) check.retry_at = client_.loop().now() + milliseconds(1);
  });
  for (const auto& [group, check] : checks_) {
    if ((!check.is_requested && !check.starts_over) || !needs_parity_check(map, group)) continue;
    if (!owned.contains(group))
      incomplete_reason_ = unchecked_group_reason(group, "it has moved or failed during the scrub");
    // The new owner may be another shard of this reactor.
    if (has_fragments_here(host_, source_of(map, group))) incomplete_reason_ = moving_group_reason(group);
  }
  std::erase_if(checks_, [&](const auto& entry) { return !owned.contains(entry.first) && entry.first != running_; });
  for (const auto& [shard, place] : places) {
    // A restart loses an unsaved mismatch, so the check must then find it again.
    if (!unchecked.contains(shard) && !record_.has_unsaved()) checked_.set(place, shard->scrub_status().passes);
  }
  checked_.poll();
  record_.poll();
}

void ParityScrub::poll() {
  suspects_.start();
  record_.reload_if_changed(suspects_.fragments());
  if (scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&ParityScrub::run, this);
}

Task<void> ParityScrub::close() {
  co_await scope_.close();
  co_await record_.close();
  co_await checked_.close();
}

void ParityScrub::request() {
  if (!is_requested()) mismatches_at_request_ = mismatches_.value();
  for (auto& [group, check] : checks_) check.retry_at = {};
  follow_scrubs();
  for (auto& [group, check] : checks_) check.starts_over = true;
  incomplete_reason_.clear();
  const control::ClusterMap& map = host_.map();
  for (engine::GroupId group; group.value < map.groups.size(); ++group.value) {
    if (!needs_parity_check(map, group)) continue;
    if (has_fragments_here(host_, source_of(map, group))) incomplete_reason_ = moving_group_reason(group);
    if (!checks_.contains(group) && has_fragments_here(host_, owner_of(map, group)))
      incomplete_reason_ = unchecked_group_reason(group, "it is not open");
  }
}

bool ParityScrub::is_requested() const { return record_.is_saving() || requested_positions() > 0; }

uint64_t ParityScrub::requested_positions() const {
  const auto is_left = [](const auto& entry) { return entry.second.is_requested || entry.second.starts_over; };
  return static_cast<uint64_t>(std::ranges::count_if(checks_, is_left));
}

std::set<engine::GroupId> ParityScrub::mismatched_groups() const {
  std::set<engine::GroupId> groups;
  for (const engine::ChunkId& fragment : suspects_.fragments()) {
    if (!is_in_coded_pool(host_.map(), fragment)) continue;
    groups.insert(host_.map().group_of_chunk(fragment));
    if (!suspects_.is_disputed(fragment)) continue;
    // Any data fragment may be the wrong one, so these k positions must not justify giving up another.
    for (uint32_t position = 0; position < host_.map().code_of(control::pool_of(fragment)).data; ++position)
      groups.insert(host_.map().group_of_chunk(control::fragment_of(fragment, position)));
  }
  return groups;
}

Task<void> ParityScrub::run() {
  const auto is_due = [this](const auto& entry) {
    return (entry.second.after || entry.second.starts_over) && entry.second.retry_at <= client_.loop().now();
  };
  // The positions take turns, so that frequent scrubs of one shard do not starve the others.
  for (engine::GroupId group; !scope_.token().cancelled();) {
    follow_scrubs();
    auto next = std::find_if(checks_.upper_bound(group), checks_.end(), is_due);
    if (next == checks_.end()) next = std::ranges::find_if(checks_, is_due);
    if (next == checks_.end()) co_return;
    running_ = group = next->first;
    Check& check = next->second;
    if (check.starts_over) check = {.passes = check.passes, .after = engine::ChunkId(), .is_requested = true};
    const Result<void> checked = co_await check_page(group, &check);
    running_.reset();
    check.failures = checked ? 0 : check.failures + 1;
    if (!checked) check.retry_at = client_.loop().now() + kParityRetryPause * check.failures;
    const bool is_data = is_data_position(host_.map(), group);
    if (check.failures >= kSignatureAttempts && !check.starts_over && is_data && !check.is_requested) {
      // Health reports the positions that do not respond.
      check.retry_at = client_.loop().now() + kDataCheckPostponement;
      check.failures = 0;
    }
    if (check.failures == 2 * kSignatureAttempts && !check.starts_over) {
      LOG(warn, "group {}: the check of its parity is postponed: {}", group.value, checked.error().to_string());
      note_incomplete(group, checked.error());
      check.retry_at = client_.loop().now() + (is_data ? kDataCheckPostponement : kParityPostponement);
      check.is_repeat |= is_data;
      check.is_requested = false;
      check.failures = 0;
    }
    if (check.after) continue;
    check.is_requested = false;
    if (check.repeat_after && !check.starts_over) {
      check.after = std::exchange(check.repeat_after, std::nullopt);
      check.is_repeat = true;
      check.retry_at =
          has_all_data_positions(client_, group) ? client_.loop().now() + kParityPostponement : kWhenDataReturns;
    }
  }
}

Task<Result<void>> ParityScrub::check_page(engine::GroupId group, Check* check) {
  const Time began = client_.loop().now();
  CO_TRY(const auto stripes,
         co_await client_.list(owner_of(host_.map(), group), check->after.value_or(engine::ChunkId()),
                               methods::kMaxSignedStripes, {.cancel = scope_.token()}));
  const bool uses_signatures = check->failures < kSignatureAttempts;
  SignatureCheck found{.unproven = stripes};
  const auto repeat_if_degraded = [&] {
    if (!check->repeat_after && !has_all_data_positions(client_, group)) check->repeat_after = check->after;
  };
  if (!stripes.empty()) repeat_if_degraded();
  if (uses_signatures && !stripes.empty()) {
    CO_TRY(found, co_await check_signatures(&client_, group, stripes, engine::IfUnsigned::skip, scope_.token()));
  }
  if (found.must_wait) {
    check->retry_at = client_.loop().now() + kParityRetryPause;
    co_return Result<void>();
  }
  co_await rest(check, began);
  if (is_data_position(host_.map(), group)) {
    // Only a scheduled check may leave stripes without signatures to the parity positions.
    if (!check->is_requested && !check->is_repeat) found.unproven = std::move(found.differing);
    // A disputed stripe has no parity left to compare with. Its record fails the scrub of each holder.
    std::erase_if(found.unproven, [this](const engine::ChunkId& stripe) { return suspects_.is_disputed(stripe); });
  }
  for (const engine::ChunkId& stripe : found.unproven) {
    if (scope_.token().cancelled() || check->starts_over) co_return Result<void>();
    if (!can_decode(group)) co_return Error(Errc::unavailable, "too few positions respond");
    const Time reading_began = client_.loop().now();
    co_await check_by_reading(group, stripe, uses_signatures);
    repeat_if_degraded();
    check->after = stripe;
    co_await rest(check, reading_began);
  }
  check->after = stripes.size() < methods::kMaxSignedStripes ? std::nullopt : std::optional(stripes.back());
  co_return Result<void>();
}

void ParityScrub::note_incomplete(engine::GroupId group, const Error& error) {
  const Check& check = checks_.at(group);
  if (check.is_requested && !check.starts_over) incomplete_reason_ = unchecked_group_reason(group, error.to_string());
}

bool ParityScrub::can_decode(engine::GroupId group) {
  const control::ClusterMap& map = host_.map();
  const auto responds = [&](engine::GroupId one) { return !client_.fails_probes(owner_of(map, one)); };
  return responds(group) && std::cmp_greater(std::ranges::count_if(control::set_of(map, group), responds),
                                             map.code_of(map.groups[group.value].pool).data);
}

// A stripe passes only if every comparison shows a match, or if it has too few fragments to compare and no rebuild
// explains that. All other outcomes fail a requested scrub.
Task<void> ParityScrub::check_by_reading(engine::GroupId group, engine::ChunkId stripe, bool uses_signatures) {
  bool signatures_differ = false;
  if (uses_signatures) {
    const auto found =
        co_await check_signatures(&client_, group, std::vector(1, stripe), engine::IfUnsigned::read, scope_.token());
    if (found && !found->must_wait && found->unproven.empty()) co_return;
    signatures_differ = found && !found->differing.empty();
  }
  const engine::ChunkId fragment = control::fragment_of(stripe, host_.map().groups[group.value].position);
  const Result<bool> matches = co_await repair_.verify(fragment, scope_.token());
  if (matches.code() == Errc::busy || matches.code() == Errc::timed_out || matches.code() == Errc::unavailable) {
    if (Check& check = checks_.at(group); !check.repeat_after) {
      check.repeat_after = check.after;
      LOG(warn, "group {}: can't check the parity of stripe {}, and will retry an hour after the others: {}",
          group.value, stripe.to_string(), matches.error().to_string());
    }
  }
  const auto note_disagreement = [&] {
    note_incomplete(group,
                    Error(Errc::corrupt, fmt::format("the comparisons of stripe {} disagree, so all nodes need a scrub",
                                                     stripe.to_string())));
  };
  if (!matches) {
    // Stripes lack fragments while they are written or deleted. Health reports those that stay so.
    if (matches.code() != Errc::not_found || signatures_differ || has_rebuilding_position(host_.map(), group))
      note_incomplete(group, matches.error());
    co_return;
  }
  if (*matches) {
    // Unlike the reading, the signatures may include recorded parity.
    if (signatures_differ && suspects_.in_stripe(stripe) == 0) note_disagreement();
    co_return;
  }
  const control::ErasureCode code = host_.map().code_of(control::pool_of(stripe));
  const uint32_t position = control::position_of(fragment);
  if (position >= code.data) mismatches_.add();
  LOG(error, "the parity of stripe {} does not match its data", stripe.to_string());
  if (!record_.accepts(fragment)) co_return;
  // Readers trust the parity fragments that are not recorded, whose own checks may be weeks away.
  const Positions unconfirmed = co_await unconfirmed_parity(&client_, stripe, scope_.token());
  if (position >= code.data) {
    record_.add(fragment, unconfirmed | position_bit(position));
  } else if (std::cmp_equal(std::popcount(unconfirmed), code.parity)) {
    record_.add(fragment, unconfirmed);
  } else if (unconfirmed != 0) {
    // Other parity confirms the data. The record treats the wrong parity as moved, and leaves the alarm to its owner.
    if (suspects_.fragments().size() < kMostRecordedMismatches)
      record_.add(control::fragment_of(stripe, static_cast<uint32_t>(std::countr_zero(unconfirmed))), unconfirmed);
    note_incomplete(group, Error(Errc::corrupt, fmt::format("stripe {} has wrong parity", stripe.to_string())));
  } else {
    note_disagreement();
  }
}

Task<void> ParityScrub::rest(const Check* check, Time began) {
  const Duration pause = (client_.loop().now() - began) * (check->is_requested ? 1 : kScheduledRestFactor);
  (void)co_await client_.loop().sleep(std::clamp(pause, microseconds(1), kLongestParityRest), scope_.token());
}

}  // namespace cairn::erasure
