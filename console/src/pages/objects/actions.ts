import { s3, textOf } from "../../api/s3";
import { t } from "../../i18n";
import { formatBytes, formatTime } from "../../text/format";
import { ask, reserveDialog } from "../../ui/Dialog";
import type { Entry } from "./listing";
import { deleteUnchanged } from "./unchanged";
import { putObject } from "./writing";

export function createFolder(bucket: string, parent: string): void {
  ask({
    title: t("New folder"),
    fields: [{ name: "name", label: t("Name") }],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name").replace(/\/+$/, "");
      await putObject(bucket, `${parent}${name}/`, new Blob(), { headers: { "If-None-Match": "*" } });
      return { done: t("Created {name}", { name }) };
    },
  });
}

/** Empty if it has never been enabled. "Unknown" if the user may not read it: a question then assumes the worst. */
export async function versioningOf(bucket: string): Promise<string> {
  const response = await s3({ method: "GET", query: { bucket, versioning: "" } }).catch(() => undefined);
  return response ? textOf(response.document, "Status") : "Unknown";
}

/** A write or a deletion then takes the version ID `null`, which an earlier version may have. */
export function warnOfSuspension(versioning: string): string | false {
  return (
    versioning !== "Enabled" &&
    versioning !== "" &&
    t("If versioning is suspended, this destroys the version that was written without versioning, even an earlier one.")
  );
}

export async function deleteEntry(bucket: string, entry: Entry): Promise<void> {
  const askHere = reserveDialog();
  const { key, version, bytes, modifiedMs } = entry;
  const size = formatBytes(bytes);
  const versioning = version ? "" : await versioningOf(bucket);
  const consequence = version
    ? t("The version of {time}, with {size}, is destroyed. This can't be undone.", {
        time: formatTime(modifiedMs),
        size,
      })
    : versioning === "Enabled"
      ? t("The object is hidden. Its versions are kept, and you can restore it under “Show versions”.")
      : t("The object, with {size}, is destroyed. This can't be undone.", { size });
  askHere({
    title: t("Delete {name}?", { name: key }),
    consequences: [consequence, warnOfSuspension(versioning)],
    submit: t("Delete"),
    run: async () => {
      await deleteUnchanged(bucket, entry);
      return { done: t("Deleted {name}", { name: key }) };
    },
  });
}

export function removeMarker(bucket: string, entry: Entry, askHere = ask): void {
  askHere({
    title: t("Remove the delete marker of {name}?", { name: entry.key }),
    about: t("If it is the latest version, the one before it becomes the object again."),
    submit: t("Remove"),
    run: async () => {
      await deleteUnchanged(bucket, entry);
      return { done: t("Removed the delete marker") };
    },
  });
}
