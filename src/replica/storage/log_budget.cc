#include "replica/storage/log_budget.h"

#include <algorithm>

#include "base/units.h"

namespace cairn::replica {
namespace {

// Also on a small machine: a copy starts over if the change log overflows before it has slowed the writes down.
constexpr uint64_t kChangeLogBytes = 32 * kMiB;

}  // namespace

LogBudget::LogBudget(uint64_t pool_bytes)
    : entry_limit_(std::clamp<uint64_t>(pool_bytes / 4, 4 * kMiB, 64 * kMiB)), change_limit_(kChangeLogBytes) {}

void LogBudget::forget_entries() {
  const uint64_t step = entry_limit_ / 8;
  for (const bool is_urgent : {false, true}) {
    if (usage_.entries <= entry_limit_ - step) break;
    for (User* user : users_) user->forget_entries_before(usage_.position - entry_limit_ + 2 * step, is_urgent);
  }
  // Entries that are not applied stay, and must not cause a sweep for each write.
  next_sweep_ = usage_.position + step;
}

void LogBudget::forget_changes() {
  for (User* user : users_) user->halve_change_log();
}

}  // namespace cairn::replica
