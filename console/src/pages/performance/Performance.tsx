import { type ReactNode, useState } from "react";
import { useApi } from "../../api/queries";
import type { BusiestBuckets, BusiestVolumes } from "../../api/types";
import { href, navigate } from "../../app/route";
import { t } from "../../i18n";
import { formatLatency, formatOperations, formatRate } from "../../text/format";
import { Field, Values } from "../../ui/Field";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, SilentNodes } from "../../ui/Status";
import { Table } from "../../ui/Table";
import { VOLUMES } from "../volumes/actions";
import { LatencySplit, SAMPLING } from "./LatencySplit";

type BusyVolume = BusiestVolumes["volumes"][number];

const operationsOf = ({ read, write }: BusyVolume): number => read.operations_per_second + write.operations_per_second;

function latencyOf(volume: BusyVolume): number {
  const { read, write } = volume;
  const totalUs = read.latency_us * read.operations_per_second + write.latency_us * write.operations_per_second;
  return totalUs / operationsOf(volume) || 0;
}

function BusyVolumes({ volumes }: BusiestVolumes): ReactNode {
  return (
    <Table
      rows={volumes}
      rowKey={(volume) => volume.name}
      empty={t("No volume is busy.")}
      columns={[
        { title: t("Volume"), kind: "name", cell: ({ name }) => <a href={href("performance", name)}>{name}</a> },
        { title: "IOPS", kind: "number", cell: (volume) => formatOperations(operationsOf(volume)) },
        { title: t("Read"), kind: "number", cell: ({ read }) => formatRate(read.bytes_per_second) },
        { title: t("Write"), kind: "number", cell: ({ write }) => formatRate(write.bytes_per_second) },
        { title: t("Latency"), kind: "number", cell: (volume) => formatLatency(latencyOf(volume)) },
      ]}
    />
  );
}

function BusyBuckets({ buckets, silent }: BusiestBuckets): ReactNode {
  return (
    <>
      <SilentNodes nodes={silent} />
      <Table
        rows={buckets}
        rowKey={(bucket) => bucket.name}
        empty={t("No bucket is busy.")}
        columns={[
          { title: t("Bucket"), kind: "name", cell: ({ name }) => <a href={href("buckets", name)}>{name}</a> },
          { title: t("Requests/s"), kind: "number", cell: (bucket) => formatOperations(bucket.requests_per_second) },
          { title: t("Read"), kind: "number", cell: (bucket) => formatRate(bucket.sent_bytes_per_second) },
          { title: t("Write"), kind: "number", cell: (bucket) => formatRate(bucket.received_bytes_per_second) },
          { title: t("Latency"), kind: "number", cell: (bucket) => formatLatency(bucket.latency_us) },
        ]}
      />
    </>
  );
}

export function Performance({ name }: { name?: string }): ReactNode {
  const volumes = useApi<BusiestVolumes>("/v1/activity/busiest-volumes", SAMPLING);
  const buckets = useApi<BusiestBuckets>("/v1/activity/busiest-buckets", SAMPLING);
  // The first that was busiest stays, so that the figures don't jump between two volumes.
  const [busiest, setBusiest] = useState<string>();
  if (!busiest && volumes.data?.volumes[0]) setBusiest(volumes.data.volumes[0].name);
  const chosen = name ?? busiest;
  const chooser = (
    <form
      className="inline-form"
      onSubmit={(event) => {
        event.preventDefault();
        navigate("performance", new Values(new FormData(event.currentTarget)).text("volume"));
      }}
    >
      <Field field={{ name: "volume", label: t("Volume"), suggest: VOLUMES, initial: name }} />
      <button className="button">{t("Measure")}</button>
    </form>
  );
  return (
    <Page title={t("Performance")} about={t("Why is it slow? Each figure here covers the last two seconds.")}>
      <Card title={chosen ? t("Latency of {name}", { name: chosen }) : t("Latency of a volume")} actions={chooser}>
        {chosen ? (
          <LatencySplit name={chosen} />
        ) : (
          <Empty>{t("Choose a volume. The busiest one appears here by itself.")}</Empty>
        )}
      </Card>
      <div className="columns">
        <Card title={t("Busiest volumes")}>
          <Loaded query={volumes}>{(found) => <BusyVolumes {...found} />}</Loaded>
        </Card>
        <Card title={t("Busiest buckets")}>
          <Loaded query={buckets}>{(found) => <BusyBuckets {...found} />}</Loaded>
        </Card>
      </div>
    </Page>
  );
}
