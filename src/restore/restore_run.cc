#include "restore/restore_run.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "base/siphash.h"
#include "restore/records.h"

namespace cairn::restore {
namespace {

// A checkpoint has at most 1 MiB.
constexpr size_t kMaxRememberedItems = 32'768;

uint64_t hash_of_item(std::string_view kind, std::string_view name) {
  return std::bit_cast<std::array<uint64_t, 2>>(siphash(Id128(), fmt::format("{}/{}", kind, name))).front();
}

}  // namespace

std::string RestoreRun::mapped_pool(const std::string& pool) const {
  return job.request.pools.contains(pool) ? job.request.pools.at(pool) : "";
}

Task<Result<void>> RestoreRun::load_checkpoint() {
  CO_TRY(const std::string bytes, co_await job.checkpoint->load());
  if (!bytes.empty()) {
    CO_TRY(checkpoint, decode_saved<Checkpoint>(bytes));
  }
  co_return Result<void>();
}

Task<Result<void>> RestoreRun::store_checkpoint() {
  if (last_store_ && !is_dry()) last_store_ = co_await job.checkpoint->store(encode_saved(checkpoint));
  co_return last_store_;
}

bool RestoreRun::has_restored(std::string_view kind, std::string_view name) const {
  return std::ranges::binary_search(checkpoint.restored, hash_of_item(kind, name));
}

bool RestoreRun::remembers_all() const { return checkpoint.restored.size() < kMaxRememberedItems; }

void RestoreRun::set_restored(std::string_view kind, std::string_view name, bool restored) {
  std::vector<uint64_t>& all = checkpoint.restored;
  const uint64_t hash = hash_of_item(kind, name);
  const auto at = std::ranges::lower_bound(all, hash);
  if (at != all.end() && *at == hash) {
    if (!restored) all.erase(at);
  } else if (restored && remembers_all()) {
    all.insert(at, hash);
  }
}

Result<void> RestoreRun::may_continue() const {
  if (services.cancel.cancelled()) return Error(Errc::cancelled);
  return last_store_;
}

Task<Result<void>> RestoreRun::finish(backup::JobItem item, Result<Outcome> outcome) {
  if (outcome || may_continue()) report.add(std::move(item), outcome);
  co_await services.clock.yield();
  co_return may_continue();
}

Task<Result<void>> RestoreRun::restore_each(Section section, const char* kind, RestoreRecord restore) {
  for (const auto& [name, record] : archive[section]) {
    Result<Outcome> outcome = co_await restore(*this, name, record);
    CO_TRY(co_await finish({kind, name}, std::move(outcome)));
  }
  co_return Result<void>();
}

}  // namespace cairn::restore
