// The three questions at the top of the overview.
import { Activity, Database, type LucideIcon, ShieldAlert, ShieldCheck, ShieldQuestion, ShieldX } from "lucide-react";
import type { ReactNode } from "react";
import type { Health, History } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatDuration, formatLatency, formatOperations, formatRate } from "../../text/format";
import { Meter, type Tone } from "../../ui/Status";
import { toleranceText } from "../pools/rules";
import { forecast } from "./forecast";
import { useHistory } from "./HistoryCharts";
import type { Problem } from "./Problems";

interface AnswerProps {
  question: string;
  tone: Tone;
  icon: LucideIcon;
  verdict: string;
  children: ReactNode;
}

function Answer({ question, tone, icon: Icon, verdict, children }: AnswerProps): ReactNode {
  return (
    <section className={`card answer ${tone}`} aria-label={question}>
      <h2>{question}</h2>
      <p className="verdict">
        <Icon size={24} aria-hidden />
        {verdict}
      </p>
      {children}
    </section>
  );
}

const LOSSES = [
  "data_lost",
  "objects_lost",
  "volume_data_lost",
  "files_lost",
  "file_systems_lost",
  "bucket_index_lost",
];
const OUTAGES = ["groups_unavailable", "sets_unavailable"];

export function Safety(props: { health: Health; problems: Problem[]; isStale: boolean }): ReactNode {
  const { health, problems, isStale } = props;
  const has = (codes: string[]): boolean => health.problems.some((problem) => codes.includes(problem.code));
  const weakest = health.pools.toSorted((a, b) => a.tolerance.failures - b.tolerance.failures)[0];
  const isEven = health.pools.every((pool) => pool.tolerance.failures === weakest?.tolerance.failures);
  const isUnavailable = health.groups.unavailable > 0 || has(OUTAGES);
  const cases: [applies: boolean, tone: Tone, icon: LucideIcon, verdict: string][] = [
    [isStale, "neutral", ShieldQuestion, t("Unknown")],
    [health.groups.unavailable === health.groups.total, "bad", ShieldX, t("Unavailable")],
    [isUnavailable, "bad", ShieldX, t("Some is unavailable")],
    [has(LOSSES), "bad", ShieldX, t("Some may be lost")],
    [!health.healthy || problems.some((problem) => problem.tone === "bad"), "warning", ShieldAlert, t("At risk")],
    [weakest?.tolerance.failures === 0, "warning", ShieldAlert, t("No redundancy")],
  ];
  const [, tone, icon, verdict] = cases.find(([applies]) => applies) ?? [true, "good", ShieldCheck, t("Protected")];
  const up = health.nodes.filter((node) => node.state === "up").length;
  return (
    <Answer question={t("Is my data safe?")} tone={tone} icon={icon} verdict={verdict}>
      {isStale ? (
        <p className="muted">{t("The node does not respond.")}</p>
      ) : (
        <>
          {weakest && !isUnavailable && (
            <p>
              {toleranceText(weakest)}
              {!isEven && (
                <span className="muted">
                  {" "}
                  · {t("Pool")} {weakest.name}
                </span>
              )}
            </p>
          )}
          <p className="muted">
            <a href={href("nodes")}>
              {t("{up} of {count} node up|{up} of {count} nodes up", { up, count: health.nodes.length })}
            </a>
          </p>
        </>
      )}
    </Answer>
  );
}

/** Means over the last ten seconds. */
function latestLoad(history: History): { operations: number; bytes: number; latencyUs: number } {
  const slots = 5;
  let operations = 0;
  let bytes = 0;
  let totalUs = 0;
  for (const series of [history.read, history.write]) {
    for (let at = -slots; at < 0; ++at) {
      const rate = series.operations_per_second.at(at) ?? 0;
      operations += rate;
      bytes += series.bytes_per_second.at(at) ?? 0;
      totalUs += rate * (series.latency_us.at(at) ?? 0);
    }
  }
  return { operations: operations / slots, bytes: bytes / slots, latencyUs: totalUs / operations };
}

const SLOWNESS = ["node_slow", "device_slow"];

export function Speed({ health, isStale }: { health: Health; isStale: boolean }): ReactNode {
  const { data, error } = useHistory("live", "clients");
  const isKnown = data && !error && !isStale && data.used_bytes.slice(-5).some((value) => value !== null);
  const load = isKnown ? latestLoad(data) : undefined;
  const isSlow = health.problems.some((problem) => SLOWNESS.includes(problem.code));
  // Requests that hang are not counted, so an outage would look idle.
  if (health.groups.unavailable > 0 && !isStale) {
    return (
      <Answer question={t("Is it fast?")} tone="bad" icon={Activity} verdict={t("Stalled")}>
        <p>{t("Requests for unavailable data wait or fail.")}</p>
      </Answer>
    );
  }
  const verdict = !load
    ? t("Unknown")
    : load.operations > 0
      ? t("{latency} per request", { latency: formatLatency(load.latencyUs) })
      : t("Idle");
  return (
    <Answer
      question={t("Is it fast?")}
      tone={isSlow ? "warning" : load?.operations ? "good" : "neutral"}
      icon={Activity}
      verdict={verdict}
    >
      {load && (
        <p>
          {load.operations > 0
            ? t("{operations} IOPS, {rate}", {
                operations: formatOperations(load.operations),
                rate: formatRate(load.bytes),
              })
            : t("No requests in the last 10 seconds")}
        </p>
      )}
      {isSlow && <p>{t("A node or device is much slower than the others.")}</p>}
      <p>
        <a href={href("performance")}>{t("See where the time goes")}</a>
      </p>
    </Answer>
  );
}

const DAY = 86_400;

export function Capacity({ health, isStale }: { health: Health; isStale: boolean }): ReactNode {
  const month = useHistory("month", "clients").data;
  const day = useHistory("day", "clients").data;
  const hour = useHistory("hour", "clients").data;
  const growth = forecast(month, day, hour);
  const share = (pool: Health["pools"][number]): number =>
    pool.used_bytes / (pool.total_bytes - pool.reserve_bytes) || 0;
  const fullest = health.pools.toSorted((a, b) => share(b) - share(a))[0];
  if (!fullest || isStale || health.groups.unavailable > 0) {
    return (
      <Answer question={t("When is it full?")} tone="neutral" icon={Database} verdict={t("Unknown")}>
        <p className="muted">{t("Not all devices report their space.")}</p>
      </Answer>
    );
  }
  // A pool's figures count the metadata stores, and so the small objects, as a reserve.
  const overall = (hour?.used_bytes.at(-1) ?? 0) / (hour?.usable_bytes.at(-1) ?? 0) || 0;
  const used = Math.max(share(fullest), overall);
  const percent = Math.round(used * 100);
  const isFull = fullest.total_bytes > 0 && fullest.available_bytes === 0;
  const left = growth?.secondsLeft ?? Infinity;
  const verdict = isFull
    ? t("Full now")
    : left < 5 * 365 * DAY
      ? t("In about {time}", { time: formatDuration(left) })
      : t("{size} available", { size: formatBytes(fullest.available_bytes) });
  const tone = isFull || used >= 0.95 ? "bad" : used >= 0.8 || left < 14 * DAY ? "warning" : "good";
  return (
    <Answer question={t("When is it full?")} tone={tone} icon={Database} verdict={verdict}>
      <Meter label={t("Space used")} share={used} />
      <p className="muted">
        {overall > share(fullest)
          ? t("The devices are {percent} % full.", { percent })
          : t("Pool {name} is {percent} % full.", { name: fullest.name, percent })}{" "}
        {!growth
          ? t("A forecast needs 10 minutes of history.")
          : growth.bytesPerDay > 0
            ? t("Raw use grew by {size} a day over the last {time}.", {
                size: formatBytes(growth.bytesPerDay),
                time: formatDuration(growth.basisSeconds),
              })
            : t("Use shows no steady growth over the last {time}.", { time: formatDuration(growth.basisSeconds) })}
      </p>
    </Answer>
  );
}
