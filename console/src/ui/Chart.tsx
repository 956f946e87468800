import { type ReactNode, useEffect, useRef, useState } from "react";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useStore } from "../app/store";
import { theme } from "../app/theme";
import { locale } from "../i18n";
import { NONE } from "../text/format";

export interface Series {
  label: string;
  /** The name of a CSS variable. */
  color: string;
  values: (number | null)[];
}

interface Props {
  title: string;
  /** In seconds since 1970. */
  times: number[];
  series: Series[];
  format: (value: number) => string;
  /** Its ticks are powers of two. */
  isBinary?: boolean;
  /** The axis reaches at least this, so that an idle chart has sensible ticks. */
  leastTop: number;
}

const HEIGHT = 170;

function timeLabel(unixS: number, spanS: number, exact = false): string {
  const day = { month: "short", day: "numeric" } as const;
  const clock = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" } as const;
  const options = spanS > 2 * 86_400 ? { ...day, ...(exact && clock) } : clock;
  return new Date(unixS * 1000).toLocaleString(locale(), {
    ...options,
    ...(exact && spanS < 4000 && { second: "2-digit" }),
  });
}

function optionsOf(props: Props, width: number, onCursor: (index: number | undefined) => void): uPlot.Options {
  const style = getComputedStyle(document.documentElement);
  const color = (name: string): string => style.getPropertyValue(name).trim();
  const axis = { stroke: color("--muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const span = (plot: uPlot): number => (plot.scales["x"]?.max ?? 0) - (plot.scales["x"]?.min ?? 0);
  return {
    width,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? undefined)] },
    scales: { y: { range: (_, __, most) => [0, Math.max((most || 0) * 1.1, props.leastTop)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 70,
        grid: { show: false },
        incrs: [
          60,
          120,
          300,
          600,
          900,
          1800,
          3600,
          10_800,
          21_600,
          43_200,
          ...[1, 2, 5, 10, 30, 60, 120].map((days) => days * 86_400),
        ],
        values: (plot, ticks) => ticks.map((tick) => timeLabel(tick, span(plot))),
      },
      {
        ...axis,
        size: 74,
        space: 36,
        grid: { stroke: color("--line"), width: 1 },
        incrs: props.isBinary ? Array.from({ length: 60 }, (_, power) => 2 ** power) : undefined,
        values: (_, ticks) => ticks.map(props.format),
      },
    ],
    series: [
      {},
      ...props.series.map((one) => ({
        stroke: color(one.color),
        fill: `${color(one.color)}14`,
        width: 1.75,
        // A value between two gaps has no line.
        points: {
          show: false,
          size: 4,
          fill: color(one.color),
          filter: (plot: uPlot, at: number) => {
            const values = [...(plot.data[at] ?? [])];
            return [...values.keys()].filter(
              (i) => values[i] != null && values[i - 1] == null && values[i + 1] == null,
            );
          },
        },
      })),
    ],
  };
}

/** The legend has the latest values, or those under the pointer. */
export function Chart(props: Props): ReactNode {
  const { title, times, series, format } = props;
  const holder = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const first = useRef(props);
  const [pointed, setPointed] = useState<number>();
  const colors = useStore(theme);

  useEffect(() => {
    const element = holder.current;
    if (!element) return;
    const created = new uPlot(optionsOf(first.current, element.clientWidth, setPointed), [[]], element);
    const resizing = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizing.observe(element);
    plot.current = created;
    return () => {
      resizing.disconnect();
      created.destroy();
    };
  }, [colors]);
  useEffect(() => plot.current?.setData([times, ...series.map((one) => one.values)]), [times, series, colors]);

  const index = pointed ?? times.length - 1;
  const span = (times.at(-1) ?? 0) - (times[0] ?? 0);
  return (
    <figure className="chart">
      <figcaption>
        <h3>{pointed === undefined ? title : timeLabel(times[pointed] ?? 0, span, true)}</h3>
        {series.map(({ label, color, values }) => (
          <span key={label} className="legend">
            <i style={{ background: `var(${color})` }} />
            {label} <b>{typeof values[index] === "number" ? format(values[index]) : NONE}</b>
          </span>
        ))}
      </figcaption>
      <div ref={holder} className="plot" aria-hidden />
    </figure>
  );
}
