// The forms that start and stop jobs.
import { post, url } from "../../api/client";
import type { Backup, BackupJob, ProtectedSource } from "../../api/types";
import { navigate } from "../../app/route";
import { t } from "../../i18n";
import { formatUnixNs } from "../../text/format";
import { ask, type Outcome, reserveDialog } from "../../ui/Dialog";
import type { FieldSpec, Values } from "../../ui/Field";
import { poolField } from "../pools/rules";
import { parsePairs, remoteField, selectionFields, selectionOf } from "./fields";
import { sourceName } from "./names";
import { remotePath } from "./remoteActions";

export async function startJob(path: string, body?: object): Promise<Outcome> {
  const { id } = await post<BackupJob>(path, body);
  return { done: t("The job has started"), after: () => navigate("backups", "jobs", id) };
}

export async function backUp(source?: ProtectedSource): Promise<void> {
  const askHere = reserveDialog();
  const names = (kind: string): string[] => (source?.kind === kind ? [source.name] : []);
  askHere({
    title: t("Back up now"),
    about: t("Every backup includes the cluster's configuration. Buckets need replication instead."),
    fields: [
      await remoteField("backups", source?.remote ?? undefined),
      ...selectionFields(source && { volumes: names("volume"), file_systems: names("file_system") }),
      { name: "full", label: t("Upload unchanged data too"), kind: "checkbox" },
      {
        name: "accept_rollback",
        label: t("Supersede newer backups"),
        kind: "checkbox",
        hint: t("Only after a cluster recovery. Restores will prefer this older data, so first restore what you need."),
      },
    ],
    submit: t("Start"),
    run: (values) =>
      startJob("/v1/backups", {
        remote: values.text("remote"),
        ...selectionOf(values),
        full: values.flag("full"),
        accept_rollback: values.flag("accept_rollback"),
      }),
  });
}

/** With a `path`, only that file or directory. */
export async function restore(remote: string, backup: Backup, path?: string): Promise<void> {
  const askHere = reserveDialog();
  const pool = await poolField("other");
  const isInto = (values: Values): boolean => values.flag("into");
  const isNew = (values: Values): boolean => !isInto(values);
  askHere({
    title: t("Restore {name}", { name: path ?? backup.name }),
    about: t("This restores the state of {time}, and overwrites nothing.", {
      time: formatUnixNs(backup.snapshot_unix_ns),
    }),
    fields: [
      {
        name: "into",
        label: t("Into an existing file system"),
        kind: "checkbox",
        shown: () => backup.kind === "file_system",
      },
      { name: "existing", label: t("File system"), initial: backup.name, shown: isInto },
      { name: "directory", label: t("New directory"), initial: "/restored", shown: isInto },
      { name: "name", label: t("New name"), initial: `${backup.name}-restored`, shown: isNew },
      { ...pool, options: [["", t("As the original, if possible")], ...(pool.options ?? [])], shown: isNew },
      {
        name: "standby",
        label: t("Keep as a standby"),
        kind: "checkbox",
        hint: t("The copy stays hidden and follows newer backups until you promote it."),
        shown: (values) => isNew(values) && !path,
      },
    ],
    submit: t("Restore"),
    run: (values) =>
      startJob(url`/v1/backups/${backup.id}/restore`, {
        remote,
        name: values.text(isInto(values) ? "existing" : "name"),
        pool: values.optional("pool"),
        directory: values.optional("directory"),
        paths: path ? [path] : undefined,
        standby: values.flag("standby"),
      }),
  });
}

export function restoreEverything(remote: string): void {
  const fields: FieldSpec[] = [
    { name: "cluster", label: t("Cluster"), optional: true, hint: t("Its ID, if several clusters have backups here.") },
    { name: "before", label: t("Ignore backups after"), kind: "datetime-local", optional: true },
    {
      name: "as_of",
      label: t("Read the remote as of"),
      kind: "datetime-local",
      optional: true,
      hint: t("After an attack, this ignores later writes and deletions there. The bucket needs versioning."),
    },
    {
      name: "pools",
      label: t("Replace pools"),
      optional: true,
      placeholder: "old=new",
      hint: t("Separate several with commas."),
    },
    { name: "configuration_only", label: t("Only the configuration"), kind: "checkbox" },
    { name: "dry_run", label: t("Only show the plan"), kind: "checkbox", initial: true },
  ];
  ask({
    title: t("Restore everything"),
    about: t(
      "This restores the configuration, volumes, file systems and replicated buckets, and skips names that exist.",
    ),
    consequences: [
      t("Users, keys and tokens that were deleted since the backup become valid again."),
      t("Restored schedules and replication rules stay off until you turn them on."),
    ],
    fields,
    submit: t("Start"),
    run: (values) =>
      startJob(`${remotePath(remote)}/restore`, {
        cluster: values.optional("cluster"),
        before_unix_ns: values.text("before") ? Date.parse(values.text("before")) * 1e6 : undefined,
        as_of_unix_ns: values.text("as_of") ? Date.parse(values.text("as_of")) * 1e6 : undefined,
        pools: parsePairs(values.text("pools")),
        configuration_only: values.flag("configuration_only"),
        dry_run: values.flag("dry_run"),
      }),
  });
}

export function verify(remote: string, { id }: Backup): void {
  ask({
    title: t("Verify"),
    about: t("This downloads and checks the whole backup. Your provider may charge for the traffic."),
    submit: t("Start"),
    run: () => startJob(url`/v1/backups/${id}/verify`, { remote }),
  });
}

export function deleteBackup(remote: string, backup: Backup): void {
  const name = sourceName(backup);
  ask({
    title: t("Delete this backup of {name}?", { name }),
    consequences: [
      t("The state of {time} can no longer be restored from this remote. Other backups stay complete.", {
        time: formatUnixNs(backup.snapshot_unix_ns),
      }),
    ],
    confirmWith: name,
    submit: t("Delete"),
    run: () => startJob(url`/v1/backups/${backup.id}/remove`, { remote }),
  });
}

export function cancelJob({ id, type }: BackupJob, title: string): void {
  ask({
    title,
    consequences: [
      t("Finished backups are not affected."),
      type.startsWith("restore") && t("The unfinished or standby copy is deleted."),
    ],
    submit: title,
    run: async () => {
      await post(url`/v1/backup-jobs/${id}/cancel`);
      return { done: t("The job is stopping") };
    },
  });
}

export function promote({ id, name }: BackupJob): void {
  ask({
    title: t("Promote"),
    about: t("{name} becomes usable, and no longer follows newer backups.", { name: name ?? "" }),
    submit: t("Promote"),
    run: () => startJob(url`/v1/backup-jobs/${id}/promote`),
  });
}
