import type { ReactNode } from "react";
import type { Device } from "../../api/types";
import { t } from "../../i18n";
import { formatBytes, NONE } from "../../text/format";
import { Sentence } from "../../ui/Code";
import { Card } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { Table } from "../../ui/Table";
import { smartState } from "./states";

function Smart({ disk }: { disk: NonNullable<Device["hardware"]> }): ReactNode {
  const [tone, state] = smartState(disk.smart);
  return (
    <>
      <Badge tone={tone}>{state}</Badge>
      {disk.standby && <small className="muted"> {t("in standby")}</small>}
      {disk.findings.map((finding) => (
        <div key={finding} className="muted">
          <Sentence>{finding}</Sentence>
        </div>
      ))}
    </>
  );
}

/** The disks behind a node's block devices. Files have none. */
export function Hardware({ devices }: { devices: Device[] }): ReactNode {
  const disks = devices.flatMap(({ id, path, hardware }) => (hardware ? [{ id, path, ...hardware }] : []));
  const figure = (value: number | undefined, unit: string): string =>
    value === undefined ? NONE : `${String(value)} ${unit}`;
  if (disks.length === 0) return null;
  return (
    <Card title={t("Hardware")}>
      <Table
        rows={disks}
        rowKey={(disk) => disk.id}
        empty={t("This node has no devices.")}
        columns={[
          { title: t("Path"), kind: "name", cell: (disk) => <code>{disk.path}</code> },
          { title: t("Media"), cell: (disk) => disk.media.toUpperCase() || NONE },
          { title: t("Model"), cell: (disk) => disk.model || NONE },
          { title: t("Serial number"), cell: (disk) => disk.serial || NONE },
          { title: "SMART", cell: (disk) => <Smart disk={disk} /> },
          { title: t("Wear"), kind: "number", cell: (disk) => figure(disk.wear_percent, "%") },
          { title: t("Temperature"), kind: "number", cell: (disk) => figure(disk.temperature_celsius, "°C") },
          { title: t("Write unit"), kind: "number", cell: (disk) => formatBytes(disk.write_unit_bytes) },
        ]}
      />
    </Card>
  );
}
