import { post, remove, url } from "../../api/client";
import { refresh } from "../../api/queries";
import type { BucketReplication } from "../../api/types";
import { navigate } from "../../app/route";
import { t } from "../../i18n";
import { ask, reserveDialog } from "../../ui/Dialog";
import { toast } from "../../ui/Toasts";
import { remoteField } from "./fields";

export const replicationPath = (bucket: string): string => url`/v1/buckets/${bucket}/replication`;

export async function enable({ bucket, remote }: BucketReplication): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Set up replication"),
    about: t(
      "This turns versioning on and copies all objects, existing ones too. The remote's bucket needs versioning, and each bucket needs its own remote. The backup key does not encrypt replicas.",
    ),
    consequences: remote ? [t("This replaces the bucket's replication rules.")] : undefined,
    fields: [
      await remoteField("replication", remote),
      { name: "markers", label: t("Replicate delete markers"), kind: "checkbox", initial: true },
    ],
    submit: t("Turn on"),
    run: async (values) => {
      await post(replicationPath(bucket), { remote: values.text("remote"), delete_markers: values.flag("markers") });
      return { done: t("Saved") };
    },
  });
}

export function disable(bucket: string): void {
  ask({
    title: t("Stop replication"),
    consequences: [
      t("The rules are deleted, and pending and new versions get no off-site copy. The remote keeps what it has."),
    ],
    fields: [
      { name: "force", label: t("Stop even if lifecycle rules could expire unsent versions"), kind: "checkbox" },
    ],
    submit: t("Stop replication"),
    run: async (values) => {
      await remove(replicationPath(bucket) + (values.flag("force") ? "?force=true" : ""));
      return { done: t("Saved") };
    },
  });
}

export async function retry(bucket: string): Promise<void> {
  await post(`${replicationPath(bucket)}/retry`);
  toast(t("The retry has started"));
  refresh();
}

export function resync(bucket: string): void {
  ask({
    title: t("Resync"),
    about: t("This checks every version, and sends those that the remote lacks."),
    submit: t("Start"),
    run: async () => {
      await post(`${replicationPath(bucket)}/resync`);
      return { done: t("The resync has started") };
    },
  });
}

export async function pull(status?: BucketReplication): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Pull from remote"),
    about: t("This copies the versions that the bucket lacks, including deleted ones. A missing bucket is created."),
    fields: [
      { name: "bucket", label: t("Bucket"), initial: status?.bucket },
      await remoteField("replication", status?.pull?.remote ?? status?.remote),
    ],
    submit: t("Start"),
    run: async (values) => {
      const bucket = values.text("bucket");
      await post(`${replicationPath(bucket)}/pull`, { remote: values.text("remote") });
      return { done: t("The pull has started"), after: () => navigate("buckets", bucket) };
    },
  });
}

export function cancelPull(bucket: string): void {
  ask({
    title: t("Stop pull"),
    consequences: [t("The bucket stays incomplete until you pull again.")],
    submit: t("Stop pull"),
    run: async () => {
      await remove(`${replicationPath(bucket)}/pull`);
      return { done: t("Cancelled") };
    },
  });
}
