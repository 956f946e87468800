import { type ReactNode, useState } from "react";
import { url } from "../../api/client";
import { type Query, useApi } from "../../api/queries";
import type { History } from "../../api/types";
import { t } from "../../i18n";
import { formatBytes, formatLatency, formatOperations, formatRate } from "../../text/format";
import { Chart, type Series } from "../../ui/Chart";
import { Choice } from "../../ui/Choice";
import { Card } from "../../ui/Page";
import { Loaded, SilentNodes } from "../../ui/Status";

const POLL_MS = { live: 2000, hour: 20_000, day: 120_000, month: 600_000, year: 600_000 };
type Range = keyof typeof POLL_MS;
type Source = "clients" | "volumes" | "objects" | "files" | "devices";

export function useHistory(range: Range, source: Source): Query<History> {
  return useApi(url`/v1/history?range=${range}&source=${source}`, { everyMs: POLL_MS[range], keepPrevious: true });
}

function Charts({ history }: { history: History }): ReactNode {
  const times = history.used_bytes.map((_, at) => history.start_unix_s + at * history.step_seconds);
  const both = (member: keyof History["read"]): Series[] => [
    { label: t("Read"), color: "--read", values: history.read[member] },
    { label: t("Write"), color: "--write", values: history.write[member] },
  ];
  const space = [
    { label: t("Used"), color: "--space", values: history.used_bytes },
    { label: t("Usable"), color: "--grey", values: history.usable_bytes },
  ];
  return (
    <div className="charts">
      <Chart
        title="IOPS"
        times={times}
        series={both("operations_per_second")}
        format={formatOperations}
        leastTop={10}
      />
      <Chart
        title={t("Throughput")}
        times={times}
        series={both("bytes_per_second")}
        format={formatRate}
        isBinary
        leastTop={2 ** 20}
      />
      <Chart
        title={t("Mean latency")}
        times={times}
        series={both("latency_us")}
        format={formatLatency}
        leastTop={100}
      />
      <Chart title={t("Raw space")} times={times} series={space} format={formatBytes} isBinary leastTop={2 ** 20} />
    </div>
  );
}

export function HistoryCharts(): ReactNode {
  const [range, setRange] = useState<Range>("live");
  const [source, setSource] = useState<Source>("clients");
  const query = useHistory(range, source);
  const choices = (
    <>
      <Choice
        label={t("Traffic")}
        value={source}
        onChange={setSource}
        options={[
          ["clients", t("All clients")],
          ["volumes", t("Volumes")],
          ["objects", t("Objects")],
          ["files", "NFS"],
          ["devices", t("Devices")],
        ]}
      />
      <Choice
        label={t("Time range")}
        value={range}
        onChange={setRange}
        options={[
          ["live", t("Live")],
          ["hour", t("Hour")],
          ["day", t("Day")],
          ["month", t("Month")],
          ["year", t("Year")],
        ]}
      />
    </>
  );
  return (
    <Card title={t("Load")} actions={choices}>
      <Loaded query={query}>
        {(history) => (
          <>
            <SilentNodes nodes={history.silent} />
            <Charts history={history} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
