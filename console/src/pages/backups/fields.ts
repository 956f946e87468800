// Fields that several forms of backups and replication share.
import { get } from "../../api/client";
import type { Remote, Schedule } from "../../api/types";
import { t } from "../../i18n";
import type { FieldSpec, Values } from "../../ui/Field";

type Selection = Pick<Schedule, "all" | "volumes" | "file_systems" | "labels">;
type Purpose = "backups" | "replication";

/** Backups need a remote with a key. For replication, those without one come first. */
export async function remoteOptions(purpose: Purpose): Promise<[string, string][]> {
  const { remotes } = await get<{ remotes: Remote[] }>("/v1/remotes");
  return remotes
    .filter((remote) => remote.has_key || purpose === "replication")
    .toSorted((a, b) => Number(a.has_key) - Number(b.has_key))
    .map(({ name }) => [name, name]);
}

export async function remoteField(purpose: Purpose, initial?: string): Promise<FieldSpec> {
  const options = await remoteOptions(purpose);
  if (options.length === 0) throw new Error(t("There is no remote for this yet. Add one on the page Backups."));
  return { name: "remote", label: t("Remote"), options, initial };
}

const split = (text: string): string[] =>
  text
    .split(",")
    .map((item) => item.trim())
    .filter(Boolean);

export function formatPairs(pairs: Record<string, string>): string {
  return Object.entries(pairs)
    .map((pair) => pair.join("="))
    .join(", ");
}

export function parsePairs(list: string): Record<string, string> {
  return Object.fromEntries(
    split(list).map((text) => {
      const at = text.indexOf("=");
      if (at < 1) throw new Error(t("“{text}” must have the form name=value.", { text }));
      return [text.slice(0, at).trim(), text.slice(at + 1).trim()];
    }),
  );
}

export function selectionFields(old?: Partial<Selection & { group: boolean }>): FieldSpec[] {
  const list = {
    optional: true,
    hint: t("Separate several with commas."),
    shown: (values: Values) => !values.flag("all"),
  };
  return [
    { name: "all", label: t("All volumes and file systems"), kind: "checkbox", initial: old ? old.all : true },
    { ...list, name: "volumes", label: t("Volumes"), initial: old?.volumes?.join(", ") },
    { ...list, name: "file_systems", label: t("File systems"), initial: old?.file_systems?.join(", ") },
    {
      ...list,
      name: "labels",
      label: t("With these labels"),
      initial: formatPairs(old?.labels ?? {}),
      placeholder: "tier=gold",
    },
    { name: "group", label: t("Snapshot the volumes at one instant"), kind: "checkbox", initial: old?.group },
  ];
}

export function selectionOf(values: Values, old?: Selection): Selection & { group: boolean } {
  const labels = values.exact("labels");
  return {
    all: values.flag("all"),
    volumes: split(values.text("volumes")),
    file_systems: split(values.text("file_systems")),
    // A label from the API may contain a comma.
    labels: old && labels === formatPairs(old.labels) ? old.labels : parsePairs(labels),
    group: values.flag("group"),
  };
}
