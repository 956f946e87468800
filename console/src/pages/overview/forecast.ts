import type { History } from "../../api/types";

export interface Forecast {
  bytesPerDay: number;
  /** Until the devices of all nodes together are full. */
  secondsLeft: number;
  /** The time that the trend is taken from. */
  basisSeconds: number;
}

const LEAST_POINTS = 12;
const LEAST_SECONDS = 600;

function median(values: number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
}

/**
 * The trend is the median slope between points that are a quarter of the time apart, so that one jump, such as an
 * import or the copies for a new node, does not count as growth.
 */
function trendOf(history: History, lastSlots: number): Forecast | undefined {
  const points = history.used_bytes
    .map((used, at) => ({ at, used: used ?? NaN }))
    .slice(-lastSlots)
    .filter(({ used }) => !Number.isNaN(used));
  const [first, last] = [points[0], points.at(-1)];
  if (!first || !last || points.length < LEAST_POINTS) return undefined;
  const basisSeconds = (last.at - first.at) * history.step_seconds;
  if (basisSeconds < LEAST_SECONDS) return undefined;
  const slopes = points.slice(points.length >> 2).map((to, index) => {
    const from = points[index] ?? first;
    return (to.used - from.used) / ((to.at - from.at) * history.step_seconds);
  });
  const perSecond = median(slopes);
  const free = Math.max((history.usable_bytes[last.at] ?? 0) - last.used, 0);
  return { bytesPerDay: perSecond * 86_400, secondsLeft: perSecond > 0 ? free / perSecond : Infinity, basisSeconds };
}

/** The worst of the trends of a month, a week and a day, since a long calm would hide recent growth. */
export function forecast(month?: History, day?: History, hour?: History): Forecast | undefined {
  const weekSlots = (7 * 86_400) / (month?.step_seconds ?? 1);
  const trends = [month && trendOf(month, Infinity), month && trendOf(month, weekSlots), day && trendOf(day, Infinity)];
  const worst = trends.reduce((a, b) => (!a || (b && b.secondsLeft < a.secondsLeft) ? b : a));
  return worst ?? (hour && trendOf(hour, Infinity));
}
