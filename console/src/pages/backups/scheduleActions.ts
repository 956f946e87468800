import { post, remove, url } from "../../api/client";
import { refresh } from "../../api/queries";
import type { Schedule } from "../../api/types";
import { t, type Text } from "../../i18n";
import { ask, reserveDialog } from "../../ui/Dialog";
import type { FieldSpec, Values } from "../../ui/Field";
import { postEdits, unchangedAt } from "../../ui/unchanged";
import { remoteOptions, selectionFields, selectionOf } from "./fields";
import { startJob } from "./jobActions";

const pathOf = (name: string): string => url`/v1/schedules/${name}`;

const UNIT_SECONDS: Record<string, number> = { d: 86_400, h: 3600, m: 60, s: 1 };

export function formatInterval(seconds: number): string {
  const [unit, length] = Object.entries(UNIT_SECONDS).find(([, its]) => seconds % its === 0) ?? ["s", 1];
  return seconds ? `${seconds / length}${unit}` : "";
}

function parseInterval(text: string): number {
  if (!text) return 0;
  const [, count, unit = ""] = /^(\d+) ?([dhms])$/.exec(text) ?? [];
  const length = UNIT_SECONDS[unit];
  if (!length) throw new Error(t("“{text}” is not an interval. Write 15m, 6h or 1d, for example.", { text }));
  return Number(count) * length;
}

const SETTINGS: (keyof Schedule)[] = [
  "interval_seconds",
  "verify_interval_seconds",
  "remote",
  "keep",
  "all",
  "volumes",
  "file_systems",
  "labels",
  "group",
];

const RETENTION: [name: keyof Schedule["keep"], label: Text, initial: number][] = [
  ["last", "Keep latest", 1],
  ["hourly", "Keep hourly", 24],
  ["daily", "Keep daily", 7],
  ["weekly", "Keep weekly", 4],
];

async function fieldsOf(old?: Schedule): Promise<FieldSpec[]> {
  const remotes = await remoteOptions("backups");
  // A restored schedule may name a remote that is missing. Editing it must not select another one.
  if (old?.remote && !remotes.some(([name]) => name === old.remote)) remotes.push([old.remote, old.remote]);
  const hint = t("For example 15m, 6h or 1d.");
  return [
    { name: "interval", label: t("Interval"), initial: formatInterval(old?.interval_seconds ?? 3600), hint },
    ...selectionFields(old),
    {
      name: "remote",
      label: t("Remote"),
      options: [...remotes, ["", t("Only local snapshots")]],
      initial: old && (old.remote ?? ""),
    },
    {
      name: "verify",
      label: t("Verification interval"),
      optional: true,
      hint,
      initial: formatInterval(old?.verify_interval_seconds ?? 0),
      shown: (values) => values.text("remote") !== "",
    },
    ...RETENTION.map(([name, label, initial]) => ({
      name,
      label: t(label),
      initial: String(old?.keep[name] ?? initial),
    })),
  ];
}

function bodyOf(values: Values, old?: Schedule): object {
  return {
    ...selectionOf(values, old),
    remote: values.text("remote"),
    interval_seconds: parseInterval(values.text("interval")),
    verify_interval_seconds: parseInterval(values.text("verify")),
    keep: Object.fromEntries(RETENTION.map(([name]) => [name, values.count(name)])),
  };
}

export async function createSchedule(): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Create schedule"),
    about: t(
      "It runs at once, and then at each interval. It keeps the latest copies, and one for each recent hour, day and week.",
    ),
    fields: [{ name: "name", label: t("Name") }, ...(await fieldsOf())],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name");
      await post("/v1/schedules", { name, ...bodyOf(values) });
      return { done: t("Created {name}", { name }) };
    },
  });
}

export async function editSchedule(schedule: Schedule): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Edit {name}", { name: schedule.name }),
    consequences: [t("If you keep fewer copies, the surplus snapshots and backups are deleted.")],
    fields: await fieldsOf(schedule),
    requires: unchangedAt(pathOf(schedule.name), schedule, ...SETTINGS),
    submit: t("Save"),
    run: async (values) => {
      await postEdits(`${pathOf(schedule.name)}/update`, values, (from) => bodyOf(from, schedule), {
        together: [["all", "volumes", "file_systems", "labels"]],
      });
      return { done: t("Saved") };
    },
  });
}

export async function togglePaused({ name, paused }: Schedule): Promise<void> {
  await post(`${pathOf(name)}/update`, { paused: !paused });
  refresh();
}

export async function runSchedule({ name }: Schedule): Promise<void> {
  (await startJob(`${pathOf(name)}/run`)).after?.();
}

export function deleteSchedule({ name }: Schedule): void {
  ask({
    title: t("Delete schedule {name}?", { name }),
    consequences: [t("It makes no more copies. Its snapshots and backups stay until you delete them.")],
    submit: t("Delete"),
    run: async () => {
      await remove(pathOf(name));
      return { done: t("Deleted {name}", { name }) };
    },
  });
}
