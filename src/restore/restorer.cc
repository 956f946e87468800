// The order of a restore of everything.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "control/pool_names.h"
#include "restore/configuration_backup.h"
#include "restore/records.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

Task<Result<Archive>> open_archive(backup::Repository& repository, std::string id) {
  CO_TRY(const backup::OpenBackup backup, co_await repository.open_backup(std::move(id)));
  co_return co_await read_archive(*backup.tree);
}

Result<void> check_request(RestoreRun& run) {
  const control::ClusterMap& map = run.services.client.map();
  TRY(const auto format, decode_saved<uint32_t>(run.archive[Section::cluster]["format"]));
  if (format > map.format) {
    return Error(Errc::unsupported,
                 fmt::format("the configuration needs cluster format {}, and this cluster has {}; upgrade it first",
                             format, map.format));
  }
  for (const auto& [from, to] : run.job.request.pools) {
    TRY(control::pool_named(map, to));
    if (run.archive[Section::pool].contains(from)) continue;
    return Error(Errc::invalid_argument,
                 fmt::format("the saved cluster had no pool '{}'; --dry-run lists those that are missing here",
                             printable(from)));
  }
  return {};
}

// Reads the configuration, and fixes the choice of backups for all attempts.
Task<Result<ChosenBackups>> prepare(RestoreRun& run) {
  CO_TRY(co_await run.load_checkpoint());
  Checkpoint& checkpoint = run.checkpoint;
  const bool is_first = checkpoint.cluster.is_zero();
  const BackupLimits limits{.cluster = is_first ? run.job.request.cluster : checkpoint.cluster,
                            .snapshot_unix_ns = run.job.request.before_unix_ns,
                            .completed_unix_ns = checkpoint.completed_unix_ns};
  CO_TRY(BackupChoice choice, co_await choose_backups(*run.job.repository, limits, run.services.client.map().cluster));
  if (checkpoint.had_unreadable &&
      (choice.ignores_later || (choice.has_other_cluster && run.job.request.cluster.is_zero()))) {
    co_return Error(Errc::condition_failed,
                    "the remote has more backups than this job could read when it began; cancel the job, which keeps "
                    "what is restored, and restore again");
  }
  const std::string date = date_text(choice.configuration.snapshot_unix_ns);
  Result<Archive> archive = co_await open_archive(*run.job.repository, choice.configuration.id);
  if (archive.code() == Errc::corrupt) {
    run.report.add({"configuration", "configuration", choice.configuration.id}, archive.error());
    co_return Error(Errc::corrupt,
                    fmt::format("backup {} of the configuration is damaged: {}; use an earlier one with --before {}",
                                choice.configuration.id, archive.error().message(), date));
  }
  CO_TRY(run.archive, std::move(archive));
  run.archive_chain = choice.configuration.chain;
  CO_TRY(check_request(run));
  if (is_first) checkpoint.had_unreadable = !choice.unreadable.empty();
  checkpoint.cluster = choice.limits.cluster;
  checkpoint.completed_unix_ns = choice.limits.completed_unix_ns;
  CO_TRY(co_await run.store_checkpoint());
  run.report.add({"configuration", "configuration", choice.configuration.id},
                 Outcome{fmt::format("of cluster {}, as of {}", checkpoint.cluster.to_string(), date)});
  if (!choice.configuration.warning.empty())
    run.report.add({"backup", "configuration"}, Outcome::skip(choice.configuration.warning));
  if (choice.ignores_later)
    run.report.add(
        {"backup", "newer"},
        Outcome::skip("newer backups, which appeared after this job began, are ignored; a new job uses them"));
  for (const std::string& cause : choice.unreadable)
    run.report.add({"backup", "unreadable"},
                   Error(Errc::corrupt, cause + "; its source may be missing or out of date"));
  co_return std::move(choice.sources);
}

// These depend on the hardware and the network.
void report_layout(RestoreRun& run) {
  for (const auto& [name, text] : run.archive[Section::pool]) {
    if (control::find_pool(run.services.client.map(), name) || !run.mapped_pool(name).empty()) continue;
    run.report.add({"pool", name}, Outcome::skip(fmt::format("not created ({}); the default pool is used", text)));
  }
  for (const auto& [name, text] : run.archive[Section::address])
    run.report.add({"address", name}, Outcome::skip("floating addresses are not restored; see 'cairn address add'"));
  for (const auto& [name, text] : run.archive[Section::node])
    run.report.add({"node", name}, Outcome::skip(fmt::format("nodes are not restored ({})", text)));
}

void report_unsaved(RestoreRun& run) {
  for (const auto& [name, options] : run.archive[Section::client_key]) {
    run.report.add(
        {"client_key", name},
        Outcome::skip(fmt::format("it opens only the old cluster; make a new one with 'cairn client-key create {}{}'",
                                  name, options)));
  }
  run.report.add({"unsaved", "other"},
                 Outcome::skip("no backup has snapshots, reservations, file locks, client keys, sessions, the audit "
                               "log, the admin token, or the nodes' settings and TLS certificates"));
}

// Clones and copies of files share their data in a cluster, but not in backups, so they may need more than they did.
Task<void> report_space(RestoreRun& run) {
  if (run.planned_bytes.empty()) co_return;
  const cluster::Health health = co_await run.services.health();
  for (const auto& [name, bytes] : run.planned_bytes) {
    const auto pool = std::ranges::find(health.pools, name, &cluster::PoolSummary::name);
    if (pool == health.pools.end()) continue;
    const uint64_t available = pool->capacity.available_bytes;
    const std::string text = fmt::format("its volumes and file systems need {}, and the pool has {} available",
                                         format_size(bytes), format_size(available));
    if (bytes <= available) {
      run.report.add({"space", name}, Outcome{text});
    } else {
      run.report.add(
          {"space", name},
          Error(Errc::no_space,
                text + ", so they do not fit (each clone is restored in full); add devices, or use --map-pool"));
    }
  }
}

// These are not restored unasked, because some may have been revoked before the recovery.
Result<void> report_rollback(RestoreRun& run) {
  for (const auto& [key, record] : run.archive[Section::rolled_back]) {
    TRY(const auto note, decode_saved<SavedRollback>(record));
    for (const auto& [section, kind] : kNamedSections) {
      if (!key.starts_with(static_cast<char>(section))) continue;
      std::string message = "it was missing after a recovery";
      if (note.source.is_zero())
        message += "; to get it, restore again with --configuration-only --before " +
                   date_text(note.last_saved_unix_ns + seconds(1).ns);
      if (section == Section::bucket) message += ", and run 'cairn replication pull'";
      run.report.add({kind, key.substr(1)}, Outcome::skip(std::move(message)));
    }
  }
  return {};
}

class Restorer final : public backup::ClusterRestorer {
 public:
  Restorer(backup::Tuning tuning, Services services) : tuning_(tuning), services_(std::move(services)) {}

  Task<Result<void>> restore(Run job) override {
    RestoreRun run(services_, job);
    Result<void> restored = co_await run_steps(run);
    report_unfinished_buckets(run);
    co_return restored;
  }

  Task<Result<void>> discard(Run job) override {
    RestoreRun run(services_, job);
    CO_TRY(co_await run.load_checkpoint());
    Result<void> cancelled = co_await cancel_pulls(run);
    CO_TRY(co_await discard_staged_copies(run));
    co_return cancelled;
  }

 private:
  Task<Result<void>> run_steps(RestoreRun& run) {
    const auto begin = [progress = run.job.work.progress](const char* phase) {
      progress->phase = phase;
      progress->done_bytes = progress->total_bytes = 0;
    };
    begin("choosing backups");
    CO_TRY(ChosenBackups backups, co_await prepare(run));
    begin("restoring users and buckets");
    CO_TRY(co_await restore_accounts(run));
    CO_TRY(co_await restore_smb_accounts(run));
    CO_TRY(co_await restore_remotes(run));
    CO_TRY(co_await restore_buckets(run));
    CO_TRY(co_await restore_sources(run, std::move(backups)));
    CO_TRY(co_await recheck_sources(run));
    begin("restoring targets, shares and exports");
    CO_TRY(co_await restore_targets(run));
    // An SMB-only file system refuses other writers before NFS clients can reach it.
    CO_TRY(co_await restore_shares(run));
    CO_TRY(co_await restore_exports(run));
    CO_TRY(co_await restore_schedules(run));
    begin("pulling objects");
    CO_TRY(co_await restore_objects(run, tuning_));
    CO_TRY(co_await recheck_sources(run));
    CO_TRY(report_rollback(run));
    report_layout(run);
    report_unsaved(run);
    co_await report_space(run);
    CO_TRY(run.report.status());
    // A source's name may have been taken since an earlier attempt.
    co_return co_await discard_staged_copies(run);
  }

  const backup::Tuning tuning_;
  const Services services_;
};

}  // namespace

std::unique_ptr<backup::ClusterRestorer> make_cluster_restorer(const backup::Environment& environment,
                                                               Services services) {
  return std::make_unique<Restorer>(environment.tuning, std::move(services));
}

}  // namespace cairn::restore
