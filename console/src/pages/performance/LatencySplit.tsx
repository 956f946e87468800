import { Fragment, type ReactNode } from "react";
import { url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Rates, VolumeLatency } from "../../api/types";
import { t } from "../../i18n";
import { formatLatency, formatOperations, formatRate } from "../../text/format";
import { Empty, Loaded, Notice, SilentNodes } from "../../ui/Status";

/** A response takes two seconds itself. */
export const SAMPLING = { everyMs: 2000 };

interface Part {
  label: string;
  color: string;
  us: number;
  meaning: string;
}

function partsOf(parts: NonNullable<Rates["parts"]>, isWrite: boolean): Part[] {
  const limit = {
    label: t("Rate limit"),
    color: "--grey",
    us: parts.limit_us,
    meaning: t("Most of the time is spent waiting for this volume's rate limit. Raise it on the volume's page."),
  };
  return [
    ...(parts.limit_us > 0 ? [limit] : []),
    {
      label: t("Queue"),
      color: "--violet",
      us: parts.queue_us,
      meaning: t("Most of the time is spent waiting for journal space, or for other writes to the same blocks."),
    },
    {
      label: t("Network"),
      color: "--read",
      us: parts.network_us,
      meaning: t(
        "Most of the time is spent between the gateway and the replica. Check the links, and whether the nodes have CPU time to spare.",
      ),
    },
    {
      label: t("Replication"),
      color: "--space",
      us: parts.replication_us,
      meaning: isWrite
        ? t("Most of the time is spent waiting for other replicas. Check their devices and links.")
        : t("Most of the time is spent confirming the leader with other replicas. Check the links."),
    },
    {
      label: isWrite ? t("Device") : t("Device or cache"),
      color: "--write",
      us: parts.device_us,
      meaning: t("Most of the time is spent on the device. Compare the devices' latencies on the page Nodes."),
    },
  ];
}

function Direction({ rates, isWrite }: { rates: Rates; isWrite: boolean }): ReactNode {
  const title = isWrite ? t("Writes") : t("Reads");
  const parts = rates.parts ? partsOf(rates.parts, isWrite) : [];
  const totalUs = parts.reduce((sum, part) => sum + part.us, 0);
  const largest = parts.find((part) => part.us > totalUs / 2);
  return (
    <section aria-label={title}>
      <div className="row">
        <h3>
          {title}
          {rates.operations_per_second > 0 && ` · ${formatLatency(totalUs || rates.latency_us)}`}
        </h3>
        <span className="muted">
          {t("{operations} IOPS, {rate}", {
            operations: formatOperations(rates.operations_per_second),
            rate: formatRate(rates.bytes_per_second),
          })}
        </span>
      </div>
      {totalUs > 0 ? (
        <>
          <div className="split" aria-hidden>
            {parts.map(
              ({ label, color, us }) =>
                us > 0 && <div key={label} style={{ flexGrow: us, background: `var(${color})` }} />,
            )}
          </div>
          <dl className="parts">
            {parts.map(({ label, color, us }) => (
              <Fragment key={label}>
                <dt className="legend">
                  <i style={{ background: `var(${color})` }} />
                  {label}
                </dt>
                <dd>{formatLatency(us)}</dd>
                <dd className="muted">{Math.round((us / totalUs) * 100)} %</dd>
              </Fragment>
            ))}
          </dl>
          {largest && <Notice>{largest.meaning}</Notice>}
        </>
      ) : (
        <Empty>{t("Nothing to measure in the last two seconds.")}</Empty>
      )}
    </section>
  );
}

export function LatencySplit({ name }: { name: string }): ReactNode {
  const query = useApi<VolumeLatency>(url`/v1/volumes/${name}/latency`, SAMPLING);
  return (
    <Loaded query={query}>
      {({ read, write, silent }) => (
        <>
          <SilentNodes nodes={silent} />
          <div className="charts">
            <Direction rates={read} isWrite={false} />
            <Direction rates={write} isWrite />
          </div>
        </>
      )}
    </Loaded>
  );
}
