import { HardDrive, Plus } from "lucide-react";
import type { ReactNode } from "react";
import { useClusterStatus, useHealth } from "../../api/queries";
import type { Device, Node } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatDuration } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { Badge, Meter } from "../../ui/Status";
import { addNode } from "./actions";
import { Links } from "./Links";
import { Rebuild } from "./Rebuild";
import { deviceState, nodeState } from "./states";

function Drive({ device }: { device: Device }): ReactNode {
  const [tone, state] = deviceState(device);
  return (
    <li className={`drive ${tone}`} title={device.path}>
      <div className="with-icon">
        <HardDrive size={13} aria-hidden />
        <span>{device.path.split("/").at(-1)}</span>
      </div>
      <Meter label={t("Space used")} share={device.used_bytes / device.total_bytes} />
      <span className="muted">{tone === "good" ? `${formatBytes(device.size_bytes)} ${device.class}` : state}</span>
    </li>
  );
}

function NodeBox({ node, devices }: { node: Node; devices: Device[] | undefined }): ReactNode {
  const [tone, state] = nodeState(node);
  return (
    <article className={`card node ${tone}`} aria-label={node.name}>
      <div>
        <div className="row">
          <h3>
            <a href={href("nodes", node.id)}>{node.name}</a>
          </h3>
          <Badge tone={tone}>{state}</Badge>
        </div>
        <small className="muted">
          {[node.host, node.address].filter(Boolean).join(" · ")}
          {node.state !== "up" && ` · ${t("silent for {time}", { time: formatDuration(node.silent_seconds) })}`}
        </small>
      </div>
      <ul className="drives">
        {node.state === "up" && devices
          ? devices.map((device) => <Drive key={device.id} device={device} />)
          : node.devices.map((id) => (
              <li key={id} className="drive muted">
                <span>{id.slice(0, 8)}</span>
                <span>{t("Unknown")}</span>
              </li>
            ))}
      </ul>
    </article>
  );
}

function rackName({ zone, rack }: Node): string {
  const name = rack ? t("Rack {name}", { name: rack }) : t("No rack");
  return zone ? `${t("Zone {name}", { name: zone })} · ${name}` : name;
}

export function Nodes(): ReactNode {
  const { data: health } = useHealth();
  const { data: status } = useClusterStatus(health, 4000);
  const nodes = health?.nodes ?? [];
  const racks = [...new Set(nodes.map(rackName))].sort((a, b) => a.localeCompare(b, undefined, { numeric: true }));
  return (
    <Page
      title={t("Nodes")}
      about={t("Machines and their devices, by rack.")}
      actions={
        health && (
          <Action label={t("Add node")} icon={Plus} kind="primary" needs="administer" run={() => addNode(health)} />
        )
      }
    >
      {health && <Rebuild health={health} />}
      <div className="racks">
        {racks.map((rack) => (
          <section key={rack} className="rack" aria-label={rack}>
            <h2>{rack}</h2>
            {nodes
              .filter((node) => rackName(node) === rack)
              .map((node) => (
                <NodeBox
                  key={node.id}
                  node={node}
                  devices={status?.nodes.find((one) => one.node_id === node.id)?.devices}
                />
              ))}
          </section>
        ))}
      </div>
      {status && nodes.length > 1 && <Links nodes={nodes} statuses={status.nodes} />}
    </Page>
  );
}
