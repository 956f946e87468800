#include "backup/jobs/standby/watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "backup/jobs/job_run.h"
#include "backup/repository/layout.h"
#include "backup/schedules/calendar.h"
#include "base/decimal.h"

namespace cairn::backup {
namespace {

uint32_t interval_of_backup(const BackupInfo& info) {
  const auto label = info.snapshot.labels.find(kIntervalLabel);
  return label == info.snapshot.labels.end() ? 0 : parse_decimal<uint32_t>(label->second).value_or(0);
}

}  // namespace

void StandbyWatch::note(const BackupInfo& head) {
  if (head.source.kind != job_.source.kind) return;
  const auto origin = head.source.labels.find("cairn/restored-from");
  const bool is_of_same_cluster = head.cluster == job_.cluster;
  auto& heads = is_of_same_cluster && head.source.id == job_.source.id ? own_ : others_;
  heads[head.chain] = {.id = head.id,
                       .name = head.source.name,
                       .restored_chain = origin != head.source.labels.end() ? repo::chain_of(origin->second) : "",
                       .sequence = head.sequence,
                       .snapshot_unix_ns = head.snapshot.created_unix_ns,
                       .completed_unix_ns = head.completed_unix_ns,
                       .interval_seconds = interval_of_backup(head),
                       .is_of_same_cluster = is_of_same_cluster};
}

bool StandbyWatch::is_successor(const std::string& chain) const {
  const auto found = others_.find(chain);
  if (found == others_.end()) return false;
  const Head& other = found->second;
  // Clusters that share a remote may use a name for unrelated data.
  if (!other.is_of_same_cluster && !own_.contains(other.restored_chain)) return false;
  return other.name == job_.source.name ||
         std::ranges::any_of(own_, [&](const auto& own) { return own.second.name == other.name; });
}

std::string StandbyWatch::describe_successor() const {
  const auto applied = own_.find(repo::chain_of(job_.applied));
  const Head* newest = nullptr;
  for (const auto& [chain, other] : others_) {
    if (!is_successor(chain)) continue;
    // A source that was renamed may still get backups beside its successor.
    const bool has_yielded =
        applied != own_.end() && applied->second.name != other.name && other.completed_unix_ns > job_.created_unix_ns;
    if (!has_yielded && other.snapshot_unix_ns <= job_.applied_instant.snapshot_unix_ns) continue;
    if (newest == nullptr || other.snapshot_unix_ns > newest->snapshot_unix_ns) newest = &other;
  }
  if (newest == nullptr) return "";
  return fmt::format(
      "{} was replaced by another of that name, and this copy is of the old one; for the new one, "
      "restore backup {}",
      source_title({.kind = job_.source.kind, .name = newest->name}), newest->id);
}

// Unlike a comparison with the clock, this holds for any lead, and after the date has come.
bool StandbyWatch::applied_hides_later() const {
  const auto own = own_.find(repo::chain_of(job_.applied));
  const auto applied = repo::BackupId::parse(job_.applied);
  return applied && own != own_.end() && own->second.sequence > applied->sequence &&
         own->second.completed_unix_ns < job_.applied_instant.snapshot_unix_ns;
}

std::string StandbyWatch::describe_overdue(int64_t now_unix_ns) const {
  const auto last = std::ranges::max_element(own_, {}, [](const auto& own) { return own.second.completed_unix_ns; });
  if (last == own_.end() || last->second.interval_seconds == 0) return "";
  const Duration interval = seconds(last->second.interval_seconds);
  const Duration age = nanoseconds(now_unix_ns - last->second.completed_unix_ns);
  if (age <= overdue_age(interval)) return "";
  return fmt::format(
      "its source was backed up every {}, but not for {}; if that now goes to another place, or "
      "from another cluster, start a new standby",
      format_duration(interval), format_duration(age));
}

}  // namespace cairn::backup
