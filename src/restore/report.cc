#include "restore/report.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/outages.h"

namespace cairn::restore {
namespace {

// A job stores a bounded report, in which thousands of users must not displace a volume without a backup.
constexpr size_t kListedSuccesses = 20;
constexpr size_t kListedBackups = 100;

}  // namespace

bool is_transient(Errc code) {
  return client::is_unreachable(code) || code == Errc::busy || code == Errc::stale_epoch || code == Errc::cancelled;
}

void Report::add(backup::JobItem item, const Result<Outcome>& outcome) {
  if (outcome) {
    item.state = outcome->skipped ? "skipped" : success_;
    item.message = outcome->message;
  } else {
    item.state = "failed";
    item.message = outcome.error().message().empty() ? outcome.error().to_string() : outcome.error().message();
    if (++failures_ == 1) first_failure_ = fmt::format("{} '{}': {}", item.kind, item.name, item.message);
    // A transient code makes the job try again.
    if (failures_ == 1 || is_transient(outcome.code())) code_ = outcome.code();
  }
  Successes& plain = successes_[item.kind];
  const bool routine = outcome && (outcome->routine || item.message.empty());
  const size_t listed = item.backup.empty() ? kListedSuccesses : kListedBackups;
  if (!routine || ++plain.count <= listed) {
    items_.push_back(std::move(item));
    return;
  }
  if (plain.count == listed + 1) {
    plain.summary_index = items_.size();
    items_.push_back({.kind = item.kind, .state = success_});
  }
  items_.at(plain.summary_index).message = fmt::format("and {} more", plain.count - listed);
}

void Report::fail(backup::JobItem item, const Error& error) {
  add(item, error);
  const auto first = std::ranges::find_if(items_, [&](const backup::JobItem& other) {
    return other.kind == item.kind && other.name == item.name && other.backup == item.backup;
  });
  if (first != items_.end() - 1) {
    *first = std::move(items_.back());
    items_.pop_back();
  } else if (Successes& plain = successes_[item.kind]; plain.count > kListedBackups) {
    items_.at(plain.summary_index).message = fmt::format("and {} more", --plain.count - kListedBackups);
  }
}

Result<void> Report::status() const {
  if (failures_ == 0) return {};
  return Error(code_, fmt::format("can't restore {}{}; once the cause is gone, the same command continues the restore",
                                  first_failure_, failures_ == 1 ? "" : fmt::format(" (and {} more)", failures_ - 1)));
}

}  // namespace cairn::restore
