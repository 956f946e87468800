// Changes name a volume by its id, so that they can't hit another one that has taken its name while the form was open.
import { get, post, remove, url } from "../../api/client";
import type { Snapshot, Volume } from "../../api/types";
import { navigate, redirect } from "../../app/route";
import { t } from "../../i18n";
import { exactBytes, formatBytes, formatUnixNs } from "../../text/format";
import { ask, type Outcome, reserveDialog } from "../../ui/Dialog";
import type { FieldSpec, Values } from "../../ui/Field";
import { postEdits, unchangedAt } from "../../ui/unchanged";
import { poolField } from "../pools/rules";

export const VOLUMES = { path: "/v1/volumes", member: "volumes" };
export const TARGETS = { path: "/v1/targets", member: "targets" };

function pathOf(volume: { id: string }): string {
  return url`/v1/volumes/id:${volume.id}`;
}

/** For a question before a destructive step. */
export function inUseBy(used: Pick<Volume, "connected" | "connected_incomplete">): string | false {
  const { connected = [], connected_incomplete: isIncomplete = false } = used;
  if (connected.length === 0 && isIncomplete) return t("Hosts may still be reconnecting after a restart or failover.");
  const hosts = [...new Set(connected.map((session) => session.host))];
  const names = hosts.slice(0, 3).join(", ") + (hosts.length > 3 ? ", …" : "");
  return (
    hosts.length > 0 &&
    t(
      "{count} host is connected and may be using it: {names}|{count} hosts are connected and may be using it: {names}",
      {
        count: hosts.length,
        names,
      },
    )
  );
}

function targetField(initial?: string): FieldSpec {
  return {
    name: "target",
    label: t("Target"),
    initial,
    optional: true,
    suggest: TARGETS,
    hint: t("The hosts of this target see the volume. A new name creates a target."),
  };
}

async function create(values: Values, more: object): Promise<Outcome> {
  const name = values.text("name");
  await post("/v1/volumes", { name, target: values.optional("target") ?? null, ...more });
  return { done: t("Created {name}", { name }), after: () => navigate("volumes", name) };
}

export async function createVolume(): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Create volume"),
    fields: [
      { name: "name", label: t("Name") },
      { name: "bytes", label: t("Size"), placeholder: "100GiB", hint: t("It takes space only for what is written.") },
      await poolField("other"),
      targetField("default"),
      {
        name: "block_bytes",
        label: t("Block size"),
        options: [
          ["512", "512 B"],
          ["4096", "4 KiB"],
        ],
      },
    ],
    submit: t("Create"),
    run: (values) =>
      create(values, {
        bytes: values.size("bytes"),
        pool: values.text("pool"),
        block_bytes: values.count("block_bytes"),
      }),
  });
}

export function clone(of: string, origin: { source: string } | { clone_of: string }): void {
  ask({
    title: t("Clone {name}", { name: of }),
    about: t("The clone is a volume of its own at once. No data is copied."),
    fields: [{ name: "name", label: t("Name") }, targetField()],
    submit: t("Clone"),
    run: (values) => create(values, origin),
  });
}

async function resize(volume: Volume, bytes: string | 0, shrink: boolean): Promise<Outcome> {
  const resized = await post<Volume>(`${pathOf(volume)}/resize`, { bytes, shrink });
  return { done: t("{name} now has {size}", { name: volume.name, size: formatBytes(resized.bytes) }) };
}

export function growVolume(volume: Volume): void {
  ask({
    title: t("Grow {name}", { name: volume.name }),
    fields: [{ name: "bytes", label: t("Size"), initial: exactBytes(volume.bytes) }],
    submit: t("Grow"),
    run: (values) => resize(volume, values.size("bytes"), false),
  });
}

export async function shrinkVolume(shown: Volume): Promise<void> {
  const askHere = reserveDialog();
  const volume = await get<Volume>(pathOf(shown));
  askHere({
    title: t("Shrink {name}?", { name: volume.name }),
    consequences: [t("All data beyond the new size is destroyed. Shrink its file system first."), inUseBy(volume)],
    fields: [{ name: "bytes", label: t("Size"), initial: exactBytes(volume.bytes) }],
    confirmWith: volume.name,
    submit: t("Shrink"),
    run: (values) => resize(volume, values.size("bytes"), true),
  });
}

export function renameVolume(volume: Volume): void {
  ask({
    title: t("Rename {name}", { name: volume.name }),
    fields: [{ name: "name", label: t("Name"), initial: volume.name }],
    submit: t("Rename"),
    run: async (values) => {
      const { name } = await post<Volume>(`${pathOf(volume)}/rename`, { name: values.text("name") });
      return { done: t("Saved"), after: () => redirect("volumes", name) };
    },
  });
}

export function limitVolume(volume: Volume): void {
  const { iops, burst_iops, bytes_per_second, burst_bytes_per_second } = volume.limits;
  ask({
    title: t("Set limits"),
    about: t("An empty field means no limit."),
    fields: [
      { name: "iops", label: "IOPS", initial: String(iops || ""), optional: true },
      { name: "burst_iops", label: t("IOPS in a burst"), initial: String(burst_iops || ""), optional: true },
      {
        name: "rate",
        label: t("Bytes per second"),
        initial: exactBytes(bytes_per_second),
        optional: true,
        placeholder: "200MiB",
      },
      {
        name: "burst_rate",
        label: t("Bytes per second in a burst"),
        initial: exactBytes(burst_bytes_per_second),
        optional: true,
      },
    ],
    requires: unchangedAt(pathOf(volume), volume, "limits"),
    submit: t("Save"),
    run: async (values) => {
      const limitsOf = (from: Values): object => ({
        iops: from.count("iops"),
        burst_iops: from.count("burst_iops"),
        bytes_per_second: from.size("rate"),
        burst_bytes_per_second: from.size("burst_rate"),
      });
      await postEdits(`${pathOf(volume)}/limit`, values, limitsOf, {
        together: [
          ["iops", "burst_iops"],
          ["bytes_per_second", "burst_bytes_per_second"],
        ],
      });
      return { done: t("Saved") };
    },
  });
}

export async function deleteVolume(shown: Volume): Promise<void> {
  const askHere = reserveDialog();
  const volume = await get<Volume>(pathOf(shown));
  const { name, snapshots: count } = volume;
  askHere({
    title: t("Delete volume {name}?", { name }),
    consequences: [
      t("All data on this volume of {size} is destroyed. This can't be undone.", { size: formatBytes(volume.bytes) }),
      count > 0 && t("Its snapshot is destroyed, too.|Its {count} snapshots are destroyed, too.", { count }),
      inUseBy(volume),
    ],
    confirmWith: name,
    submit: t("Delete"),
    run: async () => {
      await remove(`${pathOf(volume)}?snapshots=${String(count > 0)}`);
      return { done: t("Deleted {name}", { name }), after: () => redirect("volumes") };
    },
  });
}

export function takeSnapshot(volume?: Volume): void {
  const name: FieldSpec = { name: "name", label: t("Name"), placeholder: "before-upgrade" };
  ask({
    title: t("Take snapshot"),
    fields: volume ? [name] : [{ name: "volume", label: t("Volume"), suggest: VOLUMES }, name],
    submit: t("Take snapshot"),
    run: async (values) => {
      await post("/v1/snapshots", {
        volumes: [volume ? `id:${volume.id}` : values.text("volume")],
        name: values.text("name"),
      });
      return { done: t("Created {name}", { name: values.text("name") }) };
    },
  });
}

function volumeOf(snapshot: Snapshot): string {
  return snapshot.volume_id ? `id:${snapshot.volume_id}` : snapshot.volume;
}

export async function rollBack(snapshot: Snapshot): Promise<void> {
  const askHere = reserveDialog();
  const volume = await get<Volume>(url`/v1/volumes/${volumeOf(snapshot)}`);
  askHere({
    title: t("Roll {name} back to {snapshot}?", { name: volume.name, snapshot: snapshot.name }),
    consequences: [
      t("Everything written to the volume since {time} is destroyed. Unmount it on all hosts first.", {
        time: formatUnixNs(snapshot.created_unix_ns),
      }),
      snapshot.bytes !== volume.bytes && t("Its size returns to {size}.", { size: formatBytes(snapshot.bytes) }),
      inUseBy(volume),
    ],
    confirmWith: volume.name,
    submit: t("Roll back"),
    run: async () => {
      await post(`${pathOf(volume)}/rollback`, { snapshot: snapshot.name });
      return { done: t("Rolled {name} back", { name: volume.name }) };
    },
  });
}

export function deleteSnapshot(snapshot: Snapshot): void {
  const name = `${snapshot.volume}@${snapshot.name}`;
  ask({
    title: t("Delete snapshot {name}?", { name }),
    consequences: [
      t("The state of {time} is destroyed. Current data and clones are not affected.", {
        time: formatUnixNs(snapshot.created_unix_ns),
      }),
    ],
    submit: t("Delete"),
    run: async () => {
      await remove(url`/v1/snapshots/${volumeOf(snapshot)}@${snapshot.name}`);
      return { done: t("Deleted {name}", { name }) };
    },
  });
}
