// NVMe subsystems and iSCSI targets. A target has its access list before it gets its first volume.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "block/edit_steps.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

// One that has been detached since stays detached.
bool has_had_volume(const block::TargetRecord& target, Id128 volume) {
  return std::ranges::any_of(target.members, [&](const auto& member) { return member.second == volume; }) ||
         std::ranges::count(target.retired, volume, &block::RetiredNumber::volume) > 0;
}

bool admits_more_hosts(const block::TargetRecord& current, const block::TargetRecord& saved) {
  if (saved.hosts.empty() && !saved.closed) return false;
  if (current.hosts.empty()) return !current.closed;
  return std::ranges::any_of(current.hosts, [&](const block::HostEntry& host) {
    const auto old = std::ranges::find(saved.hosts, host.name, &block::HostEntry::name);
    return old == saved.hosts.end() || (host.secret.empty() && !old->secret.empty()) ||
           (host.tls_key.empty() && !old->tls_key.empty());
  });
}

Task<Result<Outcome>> restore_target(RestoreRun& run, const std::string& name, const std::string& record) {
  CO_TRY(const auto saved, block::TargetRecord::decode(record));
  block::VolumeManager& manager = run.services.volumes;
  CO_TRY(manager.known());
  const auto current = block::find_target(manager.catalog(), name);
  if (current && current->id != saved.id) {
    // Replacing it would disconnect its hosts.
    const std::string message = fmt::format(
        "another target has this name; to get the saved NQN, IQN and access list, disconnect its hosts, run 'cairn "
        "target remove {}', and restore again",
        name);
    if (!run.job.request.configuration_only) co_return Outcome::skip(message + "; or use 'cairn target attach'");
    co_return Error(Errc::condition_failed, message + "; to keep it, cancel the job");
  }
  if (current && admits_more_hosts(*current, saved))
    co_return Error(Errc::condition_failed,
                    "its access list allows more than the saved one, so no volume is attached; restrict it and restore "
                    "again, or use 'cairn target attach' and cancel the job");
  if (!current && run.has_restored("target", name)) co_return Outcome::revoked();
  if (!current && !run.is_dry()) CO_TRY(co_await manager.restore_target(saved, run.services.call()));
  run.set_restored("target", name);

  size_t missing = 0;
  Result<void> first_failure;
  for (const auto& [number, old_id] : saved.members) {
    const auto local = run.local_ids.find({backup::SourceKind::volume, old_id});
    if (local == run.local_ids.end()) {
      ++missing;
      continue;
    }
    if (run.is_dry() || (current && has_had_volume(*current, local->second))) continue;
    const std::string volume = std::string(block::kVolumeIdPrefix) + local->second.to_string();
    const block::Attachment how{.number = number, .exclusive = saved.exclusive.contains(old_id)};
    Result<void> attached = co_await manager.attach(name, volume, how, run.services.call());
    if (is_transient(attached.code())) co_return attached.error();
    if (first_failure) first_failure = std::move(attached);
  }
  CO_TRY(std::move(first_failure));
  co_return Outcome{
      missing == 0 ? ""
                   : fmt::format("without {} of its {} volumes; {}", missing, saved.members.size(), kByHandAdvice)};
}

// A promotion or a restore by hand attaches its volume to the default target, whatever access list it had.
Result<void> report_added_attachments(RestoreRun& run) {
  const auto& catalog = run.services.volumes.catalog();
  std::map<Id128, Id128> saved_ids;  // by local id
  for (const auto& [key, local] : run.local_ids) saved_ids[local] = key.second;
  std::map<Id128, std::string> names;
  for (const auto& [name, volume] : catalog.volumes) names[volume.id] = name;
  const Records& targets = run.archive[Section::target];
  for (const auto& [name, current] : catalog.targets) {
    std::set<Id128> allowed;
    if (targets.contains(name)) {
      TRY(const auto saved, block::TargetRecord::decode(targets.at(name)));
      if (!admits_more_hosts(current, saved)) {
        for (const auto& [number, id] : saved.members) allowed.insert(id);
      }
    }
    for (const auto& [number, id] : current.members) {
      if (!saved_ids.contains(id) || allowed.contains(saved_ids.at(id))) continue;
      run.report.add(
          {"access", names[id]},
          Error(Errc::condition_failed, fmt::format("target {0} opens it to hosts that the saved configuration does "
                                                    "not; run 'cairn target detach {0} {1}', or cancel the job",
                                                    name, names[id])));
    }
  }
  return {};
}

}  // namespace

Task<Result<void>> restore_targets(RestoreRun& run) {
  CO_TRY(co_await run.restore_each(Section::target, "target", &restore_target));
  CO_TRY(co_await run.store_checkpoint());
  CO_TRY(run.services.volumes.known());
  co_return report_added_attachments(run);
}

}  // namespace cairn::restore
