import { locale, t } from "../i18n";

export const NONE = "–";

export function formatNumber(value: number, maximumFractionDigits = 0): string {
  return value.toLocaleString(locale(), { maximumFractionDigits });
}

function threeDigits(value: number): string {
  return formatNumber(value, value < 10 ? 2 : value < 100 ? 1 : 0);
}

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function formatBytes(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), SIZE_UNITS.length - 1);
  return `${threeDigits(bytes / 1024 ** power)} ${SIZE_UNITS[power] ?? ""}`;
}

/** For a field: the node reads it back as the same number. Empty for no limit. */
export function exactBytes(bytes: number | null): string {
  if (!bytes) return "";
  const power = SIZE_UNITS.findLastIndex((_, at) => bytes % 1024 ** at === 0);
  return `${bytes / 1024 ** power}${SIZE_UNITS[power] ?? ""}`;
}

export function formatRate(bytesPerSecond: number): string {
  return `${formatBytes(bytesPerSecond)}/s`;
}

export function formatOperations(perSecond: number): string {
  return formatNumber(perSecond, perSecond < 10 ? 1 : 0);
}

export function formatLatency(us: number): string {
  if (us < 1000) return `${formatNumber(us)} µs`;
  return us < 1e6 ? `${threeDigits(us / 1000)} ms` : `${threeDigits(us / 1e6)} s`;
}

export function formatDuration(seconds: number): string {
  const units = [
    ["year", 31_557_600],
    ["month", 2_629_800],
    ["day", 86_400],
    ["hour", 3600],
    ["minute", 60],
  ] as const;
  const [unit, length] = units.find(([, its]) => seconds >= 2 * its) ?? ["second", 1];
  return Math.round(seconds / length).toLocaleString(locale(), { style: "unit", unit, unitDisplay: "long" });
}

export function formatTime(unixMs: number, timeStyle: "short" | "medium" = "short"): string {
  return new Date(unixMs).toLocaleString(locale(), { dateStyle: "medium", timeStyle });
}

export function formatUnixNs(unixNs: number | null | undefined): string {
  return unixNs ? formatTime(unixNs / 1e6) : NONE;
}

export function formatAge(unixNs: number | null): string {
  return unixNs ? t("{time} ago", { time: formatDuration(Math.max(Date.now() / 1e3 - unixNs / 1e9, 0)) }) : NONE;
}

/** "3 GiB of 10 GiB", or without a limit only the first. */
export function formatUse(used: number, limit: number | null, format: (value: number) => string): string {
  return limit ? t("{used} of {limit}", { used: format(used), limit: format(limit) }) : format(used);
}
