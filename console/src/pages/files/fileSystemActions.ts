import { get, post, remove, url } from "../../api/client";
import type { FileSystem } from "../../api/types";
import { navigate, redirect } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatUnixNs } from "../../text/format";
import { ask, reserveDialog } from "../../ui/Dialog";
import type { Values } from "../../ui/Field";
import { postEdits, unchanged } from "../../ui/unchanged";
import { askForQuota } from "../access/quota";
import { poolField } from "../pools/rules";

function pathOf({ name }: FileSystem): string {
  return url`/v1/file-systems/${name}`;
}

export async function createFileSystem(): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Create file system"),
    fields: [
      { name: "name", label: t("Name") },
      await poolField("other"),
      { name: "bytes", label: t("Quota"), optional: true, placeholder: "500GiB" },
    ],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name");
      await post("/v1/file-systems", { name, pool: values.text("pool"), bytes: values.size("bytes") });
      return { done: t("Created {name}", { name }), after: () => navigate("file-systems", name) };
    },
  });
}

export function setQuota(system: FileSystem): void {
  askForQuota(pathOf(system), system.quota.bytes, { name: "files", label: t("Files"), limit: system.quota.files });
}

export async function deleteFileSystem(shown: FileSystem): Promise<void> {
  const askHere = reserveDialog();
  const system = await get<FileSystem>(pathOf(shown));
  const { name, usage } = system;
  const count = system.snapshots.length;
  askHere({
    title: t("Delete file system {name}?", { name }),
    consequences: [
      system.available
        ? t("All its files and folders are destroyed: {files}, with {size}. This can't be undone.", {
            files: usage.files - 1, // without its root
            size: formatBytes(usage.bytes),
          })
        : t("All its files and folders are destroyed. This can't be undone."),
      count > 0 && t("Its snapshot is destroyed, too.|Its {count} snapshots are destroyed, too.", { count }),
    ],
    confirmWith: name,
    submit: t("Delete"),
    run: async () => {
      await remove(`${pathOf(system)}?force=true`);
      return { done: t("Deleted {name}", { name }), after: () => redirect("file-systems") };
    },
  });
}

export function allowNetwork(system: FileSystem, earlier?: FileSystem["exports"][number]): void {
  ask({
    title: earlier ? t("Edit {name}", { name: earlier.network }) : t("Allow network"),
    about: t("NFS trusts the user IDs that these machines send."),
    fields: [
      ...(earlier ? [] : [{ name: "network", label: t("Network"), placeholder: "192.0.2.0/24" }]),
      { name: "read_only", kind: "checkbox", label: t("Read only"), initial: earlier?.read_only },
      {
        name: "root_squash",
        kind: "checkbox",
        label: t("Root squash"),
        initial: earlier?.root_squash ?? true,
        hint: t("Root on these machines has no special rights."),
      },
      {
        name: "server_groups",
        kind: "checkbox",
        label: t("Server groups"),
        initial: earlier?.server_groups,
        hint: t("The cluster looks up each user's groups, in place of the list that the client sends."),
      },
    ],
    requires:
      earlier &&
      unchanged(earlier, async () =>
        (await get<FileSystem>(pathOf(system))).exports.find(({ network }) => network === earlier.network),
      ),
    submit: earlier ? t("Save") : t("Allow"),
    run: async (values) => {
      const network = earlier?.network ?? values.text("network");
      const optionsOf = (from: Values): object => ({
        read_only: from.flag("read_only"),
        root_squash: from.flag("root_squash"),
        server_groups: from.flag("server_groups"),
      });
      const path = `${pathOf(system)}/allow`;
      await (earlier
        ? postEdits(path, values, optionsOf, { naming: { network } })
        : post(path, { network, ...optionsOf(values) }));
      return { done: t("Allowed {name}", { name: network }) };
    },
  });
}

export function revokeNetwork(system: FileSystem, network: string): void {
  ask({
    title: t("Revoke {name}?", { name: network }),
    consequences: [t("Mounts in this network stop working, unless another allowed network includes them.")],
    submit: t("Revoke"),
    run: async () => {
      await post(`${pathOf(system)}/revoke`, { network });
      return { done: t("Revoked {name}", { name: network }) };
    },
  });
}

export function takeSnapshot(system: FileSystem): void {
  ask({
    title: t("Take snapshot"),
    fields: [{ name: "name", label: t("Name"), placeholder: "before-upgrade" }],
    submit: t("Take snapshot"),
    run: async (values) => {
      const name = values.text("name");
      await post(`${pathOf(system)}/snapshots`, { name });
      return { done: t("Created {name}", { name }) };
    },
  });
}

export function deleteSnapshot(system: FileSystem, { name, created_unix_ns }: FileSystem["snapshots"][number]): void {
  ask({
    title: t("Delete snapshot {name}?", { name }),
    consequences: [
      t("The state of {time} is destroyed. Current data and clones are not affected.", {
        time: formatUnixNs(created_unix_ns),
      }),
    ],
    submit: t("Delete"),
    run: async () => {
      await remove(pathOf(system) + url`/snapshots?name=${name}`);
      return { done: t("Deleted {name}", { name }) };
    },
  });
}
