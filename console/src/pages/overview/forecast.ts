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
 * From the first history that has enough points. The trend is the median slope between points that are a quarter of
 * the time apart, so that one jump, such as an import or the copies for a new node, does not count as growth.
 */
export function forecast(longestFirst: (History | undefined)[]): Forecast | undefined {
  for (const history of longestFirst) {
    const points = (history?.used_bytes ?? []).flatMap((used, at) => (used === null ? [] : [{ at, used }]));
    const [first, last] = [points[0], points.at(-1)];
    if (!history || !first || !last || points.length < LEAST_POINTS) continue;
    const basisSeconds = (last.at - first.at) * history.step_seconds;
    if (basisSeconds < LEAST_SECONDS) continue;
    const lag = points.length >> 2;
    const slopes = points.slice(lag).map((to, index) => {
      const from = points[index] ?? first;
      return (to.used - from.used) / ((to.at - from.at) * history.step_seconds);
    });
    const perSecond = median(slopes);
    const free = Math.max((history.usable_bytes[last.at] ?? 0) - last.used, 0);
    return { bytesPerDay: perSecond * 86_400, secondsLeft: perSecond > 0 ? free / perSecond : Infinity, basisSeconds };
  }
  return undefined;
}
