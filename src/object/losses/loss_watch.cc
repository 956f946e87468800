#include "object/losses/loss_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bit>
#include <set>
#include <utility>

#include "base/crc32c.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "base/printable.h"
#include "client/losses.h"
#include "erasure/stripes.h"
#include "object/commits/commit.h"
#include "object/keys.h"
#include "reactor/deadline.h"

namespace cairn::object {
namespace {

constexpr Duration kLossWatchInterval = seconds(2);
// Only a leader that has not read the marks polls.
constexpr Duration kLossLeaderPoll = milliseconds(100);
// Between searches while objects are lost, and nothing says that this has changed.
constexpr Duration kLongestSearchPause = seconds(24 * 3600);
// Between searches that failing requests cause.
constexpr Duration kFailedRequestPause = seconds(3600);
// A former leader goes on naming lost objects for so many rounds, in which its successor reads the marks.
constexpr int kLossHandoverRounds = 2;
constexpr uint32_t kQuietSearchFailures = 4;
constexpr size_t kNamesInHealth = 10;
// In L/searched, after the epoch of the last loss.
constexpr std::string_view kFoundLost = " lost";
constexpr std::string_view kFoundCoded = " coded";
constexpr std::string_view kCoveredFiles = " files";

bool uses_erasure_code(const client::Client& client) {
  return std::ranges::any_of(client.map().pools,
                             [](const control::PoolEntry& pool) { return pool.code && !pool.removed; });
}

Task<Result<bool>> last_search_found_lost(const Base& base) {
  CO_TRY(const auto searched, co_await base.client.kv_get(base.client.system_group(), std::string(keys::kLossSearched),
                                                          base.background_call()));
  co_return searched.value_or("").contains(kFoundLost);
}

// Otherwise only corruption loses data, and the devices report that themselves.
bool health_needs_marks(const Base& base) { return uses_erasure_code(base.client) || base.latest_loss() > 0; }

// Changes with the set of disputed stripes. Every reactor knows them, so only the one that searches counts them.
uint64_t digest_of_disputes(const Base& base) {
  if (base.stripes == nullptr || !base.client.is_near(base.client.system_group())) return 0;
  const auto& suspects = base.stripes->suspects();
  uint64_t digest = 0;
  for (const engine::ChunkId& fragment : suspects.fragments()) {
    if (suspects.is_disputed(fragment)) digest += crc32c(&fragment, sizeof(fragment));
  }
  return digest;
}

std::string names_of_lost(const LostReport& report) {
  std::string text;
  for (const LostReport::Name& name : report.names) {
    text += fmt::format("{}{}/{}", text.empty() ? "" : ", ", printable(name.bucket), printable(name.key));
    if (!name.version.empty()) text += fmt::format(" (version {})", name.version);
    if (!name.upload.empty()) text += fmt::format(" (unfinished upload {})", name.upload);
  }
  return report.lost > report.names.size() ? fmt::format("{} and {} more", text, report.lost - report.names.size())
                                           : text;
}

}  // namespace

Task<Result<bool>> may_have_lost_objects(const Base& base, client::CallContext context) {
  const uint64_t loss = base.latest_loss();
  // The map does not record corruption, which only a store with a fragment client can list.
  if (loss == 0 && base.stripes == nullptr) co_return false;
  context.deadline = std::min(context.deadline, base.loop.now() + kLossWatchInterval);
  // In this order, because a search replaces the first mark with the second.
  CO_TRY(const auto suspected,
         co_await base.client.kv_get(base.client.system_group(), std::string(keys::kLossSuspected), context));
  if (suspected) co_return true;
  CO_TRY(const auto searched,
         co_await base.client.kv_get(base.client.system_group(), std::string(keys::kLossSearched), context));
  co_return loss > client::loss_in_mark(searched) || searched.value_or("").contains(kFoundLost);
}

Task<Result<void>> request_loss_search(const Base& base) {
  Commit commit;
  commit.put(std::string(keys::kLossSuspected), Id128::random(base.loop.rng()).to_string());
  co_return co_await commit.run_unless_blocked(base, base.client.system_group(), base.loop.now() + kLossWatchInterval);
}

LossWatch::LossWatch(const Base& base, Signs signs, Reaper::KeyVersion key_version)
    : base_(base), signs_(std::move(signs)), key_version_(std::move(key_version)) {}

std::optional<Alarm> LossWatch::alarm() const {
  if (const LostReport& found = state_.found; found.lost > 0) {
    // The search does not compare ETags, as a download does.
    if (found.has_coded && base_.stripes != nullptr && !base_.stripes->suspects().fragments().empty()) {
      return Alarm{
          .code = health_code::kObjectsLost,
          .what =
              fmt::format("{} object{} may be lost: {}", found.lost, found.lost == 1 ? "" : "s", names_of_lost(found)),
          .danger = "they can hold up a rebuild; those with a parity mismatch may still be readable",
          .cure =
              "if a removed disk is still readable: cairn device salvage PATH. Download each object and "
              "upload it again; delete only those whose download fails as corrupt. To list them: cairn check lost"};
    }
    return Alarm{
        .code = health_code::kObjectsLost,
        .what = fmt::format("{} lost: {}", found.lost == 1 ? "1 object is" : fmt::format("{} objects are", found.lost),
                            names_of_lost(found)),
        .danger = found.has_coded ? "reading them fails, and they can hold up a rebuild" : "reading them fails",
        .cure = fmt::format(
            "{}restore (cairn replication pull), replace or delete what this lists: cairn check lost",
            found.has_coded ? "if a removed disk is still readable: cairn device salvage PATH; otherwise " : "")};
  }
  if (!base_.client.is_near(base_.client.system_group())) return std::nullopt;
  if (!state_.marks && health_needs_marks(base_)) {
    return Alarm{.code = health_code::kObjectsUnchecked,
                 .what = "it has not read the result of the last search for lost objects and files yet",
                 .danger = "lost data would not be reported",
                 .cure = "repair the nodes and devices listed here, and wait: cairn health --wait 1h"};
  }
  const std::string searched = state_.marks.value_or(Marks()).searched.value_or("");
  const bool has_new_loss = base_.latest_loss() > client::loss_in_mark(searched);
  const bool lacks_names = searched.contains(kFoundCoded) || (searched.contains(kFoundLost) && other_alarms().empty());
  if (!has_new_loss && !lacks_names) return std::nullopt;
  return Alarm{.code = health_code::kObjectsUnchecked,
               .what = has_new_loss
                           ? "a pool may have lost data, and the search for lost objects and files has not ended"
                           : "the last search found lost objects or files, and the next one has not ended",
               .danger = "some objects or files may be lost; cairn check lost lists what is unreadable now",
               .cure = "repair the nodes and devices listed here, and wait: cairn health --wait 1h"};
}

Task<void> LossWatch::refresh() {
  if (state_.marks || !base_.client.is_near(base_.client.system_group()) || !health_needs_marks(base_)) co_return;
  marks_read_.reset();
  wake_.set();
  Deadline soon(base_.loop, base_.loop.now() + kLossLeaderPoll, base_.background.token());
  (void)co_await marks_read_.wait(soon.token());
}

Task<void> LossWatch::run() {
  int handover_rounds = 0;
  const engine::GroupId system = base_.client.system_group();
  bool has_checked_since_start = false;
  uint32_t failures = 0;  // since the last completed search
  // What fails is tried again in the next round.
  for (Time round = base_.next_tick(kLossWatchInterval);;) {
    const bool polls = !state_.marks && base_.client.is_near(system);
    Deadline next(base_.loop, polls ? std::min(round, base_.next_tick(kLossLeaderPoll)) : round,
                  base_.background.token());
    (void)co_await wake_.wait(next.token());
    wake_.reset();
    if (base_.background.token().cancelled()) co_return;
    if (base_.loop.now() >= round) {
      co_await announce();
      round = base_.next_tick(kLossWatchInterval);
    } else if (!base_.client.is_near(system)) {
      continue;
    }
    if (base_.client.is_near(system)) {
      has_checked_since_start = true;
      handover_rounds = kLossHandoverRounds;
      const Result<void> done = co_await lead();
      if (done && state_.routine_search != Time{}) failures = 0;
      if (!done && ++failures >= kQuietSearchFailures && std::has_single_bit(failures))
        LOG(info, "the search for lost objects has failed {} times: {}", failures, done.error().to_string());
    } else if (handover_rounds > 0) {
      --handover_rounds;
      state_ = {.found = std::move(state_.found), .others = std::move(state_.others)};
    } else {
      state_ = {};
    }
    if (has_checked_since_start) continue;
    // A node that returns may bring lost objects back without any change of its signs.
    const Result<bool> has_lost = co_await last_search_found_lost(base_);
    has_checked_since_start = has_lost.has_value();
    is_requested_ |= has_lost.value_or(false);
  }
}

Task<void> LossWatch::announce() {
  // Most corrupt pages are repaired within a round.
  const uint64_t signs = signs_() + digest_of_disputes(base_);
  if (std::exchange(last_signs_, signs) == signs) is_requested_ |= std::exchange(announced_signs_, signs) != signs;
  if (const std::optional<Time> met = base_.client.lost_data_met_at(); met && *met >= heeds_requests_from_) {
    heeds_requests_from_ = *met + kFailedRequestPause;
    is_requested_ = true;
  }
  if (!std::exchange(is_requested_, false)) co_return;
  const Result<void> stored = co_await request_loss_search(base_);
  is_requested_ |= !stored;
}

Task<Result<bool>> LossWatch::has_any_changed() {
  for (const LostReport::Name& name : state_.found.names) {
    CO_TRY(const auto value, co_await base_.client.kv_get(name.group, name.stored_key, base_.background_call()));
    if (!value || crc32c(value->data(), value->size()) != name.record_crc) co_return true;
  }
  for (const Record& record : state_.others.records) {
    CO_TRY(const auto value, co_await base_.client.kv_get(record.group, record.key, base_.background_call()));
    if (!value || crc32c(value->data(), value->size()) != record.crc) co_return true;
  }
  co_return false;
}

Task<Result<void>> LossWatch::lead() {
  const engine::GroupId system = base_.client.system_group();
  Marks marks = state_.marks.value_or(Marks());
  // A read would wake a quiet group.
  if (const std::optional<uint64_t> version = key_version_(system); !version || version != state_.key_version) {
    CO_TRY(marks.searched,
           co_await base_.client.kv_get(system, std::string(keys::kLossSearched), base_.background_call()));
    CO_TRY(marks.suspected,
           co_await base_.client.kv_get(system, std::string(keys::kLossSuspected), base_.background_call()));
    state_.marks = marks;
    state_.key_version = version;
    marks_read_.set();
  }
  const Time began = base_.loop.now();
  if (began < state_.earliest_search) co_return Result<void>();
  const bool has_lost =
      state_.found.lost > 0 || !other_alarms().empty() || marks.searched.value_or("").contains(kFoundLost);
  bool is_due = marks.suspected || base_.latest_loss() > client::loss_in_mark(marks.searched) ||
                (has_lost && began >= state_.routine_search);
  // Older releases search only for objects.
  is_due |= file_search_ && marks.searched && !marks.searched->contains(kCoveredFiles);
  if (!is_due) {
    CO_TRY(is_due, co_await has_any_changed());
  }
  if (!is_due) co_return Result<void>();
  state_.routine_search = {};  // until one is conclusive
  const Result<void> searched = co_await search(std::move(marks));
  state_.earliest_search = base_.loop.now() + (base_.loop.now() - began);
  co_return searched;
}

Task<Result<LossWatch::Findings>> LossWatch::search_others() {
  Findings findings;
  if (file_search_) {
    CO_TRY(findings, co_await file_search_(base_.background.token()));
  }
  std::set<std::string> buckets = state_.found.buckets;
  for (const LostKeys& lost : state_.found.keys) buckets.insert(lost.bucket);
  if (buckets.empty()) co_return findings;
  const engine::GroupId system = base_.client.system_group();
  std::vector<std::string> names;
  for (const std::string& bucket : buckets) {
    if (names.size() == kNamesInHealth) break;
    names.push_back(printable(bucket));
    const std::string key = keys::bucket_entry(bucket);
    CO_TRY(const auto entry, co_await base_.client.kv_get(system, key, base_.background_call()));
    if (entry) findings.records.push_back({system, key, crc32c(entry->data(), entry->size())});
  }
  findings.alarms.push_back(
      {.code = health_code::kBucketIndexLost,
       .what = fmt::format("buckets have lost all or part of their index: {}{}", fmt::join(names, ", "),
                           buckets.size() > names.size() ? " and more" : ""),
       .danger = "their objects may be missing",
       .cure = "write the missing objects again (see cairn check lost); then: cairn bucket accept-loss NAME"});
  co_return findings;
}

Task<Result<void>> LossWatch::search(Marks marks) {
  const uint64_t loss = base_.latest_loss();
  LostObjects finder(base_, {.cancel = base_.background.token()});
  CO_TRY(state_.found, co_await finder.find_permanent());
  LostReport& found = state_.found;
  found.names.resize(std::min(found.names.size(), kNamesInHealth));
  if (found.hidden_groups > 0)
    co_return Error(Errc::unavailable, fmt::format("{} groups with indexes are unavailable", found.hidden_groups));
  CO_TRY(state_.others, co_await search_others());
  if (found.has_unavailable || state_.others.has_unavailable)
    co_return Error(Errc::unavailable, "the data of some objects or files is unavailable");
  const bool has_lost = found.lost > 0 || !other_alarms().empty();
  const std::string searched = fmt::format("{}{}{}{}", loss, has_lost ? kFoundLost : "",
                                           found.has_coded ? kFoundCoded : "", file_search_ ? kCoveredFiles : "");
  Commit commit;
  commit.require_unchanged(Guard::record, std::string(keys::kLossSuspected), marks.suspected);
  commit.put(std::string(keys::kLossSearched), searched);
  commit.erase(std::string(keys::kLossSuspected));
  CO_TRY(const auto blocked, co_await commit.run(base_.client, base_.client.system_group(), mem::Purpose::internal,
                                                 base_.loop.now() + kLossWatchInterval));
  if (blocked) {
    state_.key_version.reset();
    co_return Error(Errc::condition_failed, "another search was requested meanwhile");
  }
  state_.marks = Marks{.searched = searched};
  state_.routine_pause =
      !has_lost ? Duration{} : std::clamp(state_.routine_pause * 2, kLossWatchInterval * 4, kLongestSearchPause);
  state_.routine_search = base_.loop.now() + state_.routine_pause;
  co_return Result<void>();
}

}  // namespace cairn::object
