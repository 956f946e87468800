import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { url } from "../../api/client";
import { useApi, useHealth } from "../../api/queries";
import type { Device, Node, NodeStatus } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatDuration, formatLatency, formatNumber, formatUse, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Sentence } from "../../ui/Code";
import { Card, Facts, Page } from "../../ui/Page";
import { Badge, Empty, Loaded, Meter, Notice } from "../../ui/Status";
import { Table } from "../../ui/Table";
import * as actions from "./actions";
import { Hardware } from "./Hardware";
import { deviceState, nodeState } from "./states";

function DeviceState({ device }: { device: Device }): ReactNode {
  const [tone, state] = deviceState(device);
  const { drain } = device;
  return (
    <>
      <Badge tone={tone}>{state}</Badge>
      {drain && device.groups > 0 && (
        <small className="muted"> {t("at most {size} left", { size: formatBytes(drain.left_bytes) })}</small>
      )}
    </>
  );
}

function Devices({ devices }: { devices: Device[] }): ReactNode {
  const latency = (us: number): string => (us > 0 ? formatLatency(us) : NONE);
  const notes = devices.flatMap((device) =>
    [device.health === "ok" ? "" : device.health, device.slow, device.drain?.problem ?? ""]
      .filter(Boolean)
      .map((text) => `${device.path}: ${text}`),
  );
  return (
    <>
      {notes.map((note) => (
        <Notice key={note} tone="warning">
          <Sentence>{note}</Sentence>
        </Notice>
      ))}
      <Table
        rows={devices}
        rowKey={(device) => device.id}
        empty={t("This node has no devices.")}
        columns={[
          { title: t("Path"), kind: "name", cell: (device) => <code>{device.path}</code> },
          { title: t("State"), cell: (device) => <DeviceState device={device} /> },
          { title: t("Class"), cell: (device) => device.class || NONE },
          {
            title: t("Space used"),
            cell: (device) => (
              <>
                {formatUse(device.used_bytes, device.total_bytes, formatBytes)}
                <Meter label={t("Space used")} share={device.used_bytes / device.total_bytes} />
              </>
            ),
          },
          { title: t("Read"), kind: "number", cell: (device) => latency(device.read_us) },
          { title: t("Flush"), kind: "number", cell: (device) => latency(device.flush_us) },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (device) => (
              <>
                <Action
                  label={t("Set class")}
                  of={device.path}
                  kind="quiet"
                  needs="operate"
                  run={() => actions.setClass(device)}
                />
                <Action
                  label={device.state === "draining" ? t("Stop draining") : t("Drain")}
                  of={device.path}
                  kind="quiet"
                  needs="operate"
                  run={() =>
                    actions.drain(url`/v1/devices/${device.id}/drain`, device.path, device.state === "draining")
                  }
                />
                <Action
                  label={t("Remove")}
                  of={device.path}
                  kind="quiet danger"
                  needs="administer"
                  run={() => actions.removeDevice(device)}
                />
              </>
            ),
          },
        ]}
      />
    </>
  );
}

function NodeDetails({ node }: { node: Node }): ReactNode {
  const isUp = node.state === "up";
  const status = useApi<NodeStatus>(isUp ? url`/v1/nodes/${node.id}/status` : undefined, { everyMs: 4000 });
  const [tone, state] = nodeState(node);
  const encryption = status.data?.network_encryption;
  return (
    <>
      <Facts
        facts={[
          [t("State"), <Badge tone={tone}>{state}</Badge>],
          [t("Maintenance ends in"), node.maintenance && formatDuration(node.maintenance_seconds ?? 0)],
          [t("Machine"), node.host],
          [t("Address"), node.address],
          [
            t("Network encryption"),
            encryption && { off: t("None"), tcp: t("TCP between machines"), all: t("Required") }[encryption],
          ],
          [t("Rack"), node.rack],
          [t("Zone"), node.zone],
          [t("Version"), node.version],
          [t("Uptime"), isUp && status.data && formatDuration(status.data.uptime_seconds)],
          [t("Replicas"), formatNumber(node.replicas)],
          [t("Leaders"), formatNumber(node.leaders)],
          [t("Duties"), [node.controller && t("controller"), node.etcd && "etcd"].filter(Boolean).join(", ")],
        ]}
      />
      <Card
        title={t("Devices")}
        actions={
          isUp && <Action label={t("Add device")} icon={Plus} needs="administer" run={() => actions.addDevice(node)} />
        }
      >
        {isUp ? (
          <Loaded query={status}>{({ devices }) => <Devices devices={devices} />}</Loaded>
        ) : (
          <Empty>{t("The node does not respond.")}</Empty>
        )}
      </Card>
      {isUp && status.data && <Hardware devices={status.data.devices} />}
    </>
  );
}

export function NodePage({ name: id }: { name: string }): ReactNode {
  const { data: health } = useHealth();
  const node = health?.nodes.find((one) => one.id === id);
  const buttons = node && (
    <>
      <Action label={t("Set rack and zone")} needs="operate" run={() => actions.placeNode(node)} />
      {health?.cluster && (
        <>
          <Action
            label={node.maintenance ? t("Extend maintenance") : t("Begin maintenance")}
            needs="operate"
            run={() => actions.beginMaintenance(node)}
          />
          {node.maintenance && (
            <Action label={t("End maintenance")} needs="operate" run={() => actions.endMaintenance(node)} />
          )}
          <Action
            label={node.draining ? t("Stop draining") : t("Drain")}
            needs="operate"
            run={() => actions.drain(url`/v1/nodes/${node.id}/drain`, node.name, node.draining)}
          />
          <Action label={t("Remove")} kind="danger" needs="administer" run={() => actions.removeNode(node)} />
        </>
      )}
    </>
  );
  return (
    <Page title={node?.name ?? id.slice(0, 8)} back={{ href: href("nodes"), label: t("Nodes") }} actions={buttons}>
      {node ? <NodeDetails node={node} /> : health && <Notice>{t("The cluster has no such node.")}</Notice>}
    </Page>
  );
}
