// backup create, restore, remove, prune.
#include <fmt/format.h>

#include <utility>

#include "base/utf8.h"
#include "cli/backup/jobs.h"
#include "cli/backup/options.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

// Starts the job of /v1/COLLECTION/NAME/VERB, where the name is a member of the body.
Printed run_job_on(Session& session, json body, const char* collection, const char* member, const char* verb) {
  const std::string path = fmt::format("/v1/{}/{}/{}", collection, percent_encode(take_member(body, member)), verb);
  return show_job(session, run_job(session, path, std::move(body)));
}

Printed create_backup(Session& session, json body) {
  if (body.erase("configuration") == 0 && !has_selection(body))
    return wrong_usage("choose what to back up with --volume, --fs, --label, --all or --configuration");
  const auto job = run_job(session, "/v1/backups", body);
  Printed text = show_job(session, job);
  if (!text || !session.json || is_set(body, "no_wait")) return text;
  const json& items = list_of(*job, "items");
  const json result = {
      {"id", items.empty() ? json() : items[0].value("backup", json())}, {"backups", items}, {"job", *job}};
  return result.dump(2) + "\n";
}

Printed restore_backup(Session& session, json body) {
  if (body.erase("all") > 0) return run_job_on(session, std::move(body), "remotes", "remote", "restore");
  if (!body.contains("id")) return wrong_usage("give a backup's id from cairn backup list, or --all");
  if (!body.contains("name"))
    return wrong_usage("give --as NAME for a new volume or file system, or --into FS --directory DIR");
  if (body.value("directory", "/").empty()) return wrong_usage("--directory must name a new directory");
  for (const json& path : list_of(body, "paths")) {
    if (!is_utf8(path.get<std::string>()))
      return wrong_usage("--path is not text in UTF-8; restore its directory, or use cairn backup extract");
  }
  return run_job_on(session, std::move(body), "backups", "id", "restore");
}

Printed remove_backup(Session& session, json body) {
  TRY(confirm_if_asking(session, fmt::format("Remove backup {} for good?", text_of(body, "id"))));
  return run_job_on(session, std::move(body), "backups", "id", "remove");
}

Printed prune_backups(Session& session, json body) {
  if (body.contains("foreign_chain") && !session.agreed) {
    const std::string warning = fmt::format("all backups of chain {} are deleted, even if another cluster needs them",
                                            text_of(body, "foreign_chain"));
    if (!session.asks) return wrong_usage(warning + "; add --yes to confirm");
    TRY(confirm(fmt::format("Warning: {}. Continue?", warning)));
  }
  return run_job_on(session, std::move(body), "remotes", "remote", "prune");
}

void add_restore_options(const BodyOptions& restore) {
  using Type = BodyOptions::Type;
  auto* id = restore.add("id", "id", "ID", "the backup");
  auto* as = restore.add("--as", "name", "NAME", "the name of the new volume or file system")->needs(id);
  restore.add("--pool", "pool", "POOL", "its pool; default: the original's, else the default pool")->needs(as);
  auto* path =
      restore.add("--path", "paths", "PATH", "only this file or directory; may be repeated", Type::list)->needs(id);
  restore.flag("--standby", "standby", "keep the copy hidden, and apply each new backup")->needs(as)->excludes(path);
  restore.flag("--no-target", "no_target", "attach the volume to no target, or give the file system no export")
      ->needs(as);
  auto* into = restore.add("--into", "name", "FS", "restore into this existing file system")->needs(id)->excludes(as);
  into->needs(restore.add("--directory", "directory", "DIR", "the new directory that receives the files")->needs(into));

  auto* all = restore.flag("--all", "all", "restore the configuration and all data of a cluster")->excludes(id);
  restore.add("--cluster", "cluster", "ID", "which one, if the remote has several")->needs(all);
  restore.add("--before", "before_unix_ns", "DATE", "use the newest backups up to this time", Type::date)->needs(all);
  restore.add("--map-pool", "pools", "OLD=NEW", "restore a pool's content into another", Type::pairs)->needs(all);
  restore.flag("--configuration-only", "configuration_only", "restore no data")->needs(all);
  restore.flag("--dry-run", "dry_run", "only show what would be restored")->needs(all);
  restore.add_as_of();
}

}  // namespace

void add_backup_commands(CLI::App& app, Action& chosen) {
  auto* backup = add_noun(
      app, "backup", "back up to a remote, and restore from it",
      "A command that starts a job waits for it, and exits with 1 if it fails. Interrupting the command does not stop\n"
      "the job.\n\n"
      "Examples:\n  cairn backup create --volume vm1 --remote offsite\n  cairn backup list --remote offsite\n"
      "  cairn backup restore ID --remote offsite --as vm1-restored\n  cairn backup restore --all --remote offsite");
  const auto job_command = [&](const char* verb, const char* help, BodyOptions::Run run) {
    BodyOptions options(*backup, chosen, verb, help, std::move(run));
    options.add_remote()->required();
    options.add_no_wait();
    return options;
  };
  add_backup_status_command(*backup, chosen);
  const BodyOptions create =
      job_command("create", "back up volumes or file systems, and the configuration", &create_backup);
  create.add_selection();
  create.flag("--configuration", "configuration", "back up the configuration even if nothing else is selected");
  create.add("--snapshot", "snapshot", "NAME", "back up this existing snapshot, and take no new one");
  create.flag("--full", "full", "rely on no earlier backup");
  create.flag("--accept-rollback", "accept_rollback", "supersede backups that are newer than the recovered cluster");
  add_backup_reading_commands(*backup, chosen);
  add_restore_options(job_command("restore", "restore files, a volume, a file system or everything", &restore_backup));
  job_command("remove", "remove a backup; its space is freed a day later", &remove_backup)
      .add("id", "id", "ID", "the backup")
      ->required();
  job_command("prune", "delete the data that no backup needs", &prune_backups)
      .add("--foreign-chain", "foreign_chain", "CHAIN", "instead, delete all backups of this chain of another cluster");
  add_backup_job_commands(*backup, chosen);
}

}  // namespace cairn::cli
