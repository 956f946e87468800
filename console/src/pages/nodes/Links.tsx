import type { ReactNode } from "react";
import type { Link, Node, NodeStatus } from "../../api/types";
import { t } from "../../i18n";
import { formatLatency, NONE } from "../../text/format";
import { Card } from "../../ui/Page";
import { Badge, type Tone } from "../../ui/Status";
import { LongTable } from "../../ui/Table";
import { nodeState } from "./states";

interface Edge extends Link {
  from: Node;
  to: Node;
}

const SEVERITY = { down: 2, slow: 1, up: 0 };
const TONES: Record<Link["state"], Tone> = { down: "bad", slow: "warning", up: "good" };
/** With more, the labels would overlap. */
const MOST_DRAWN_NODES = 6;

function stateName(link: Link): string {
  return { down: t("Down"), slow: t("Slow"), up: t("Up") }[link.state];
}

function transportName(link: Link): string {
  return link.transport === "shm" ? t("Shared memory") : link.transport.toUpperCase() || NONE;
}

function Graph({ nodes, edges }: { nodes: Node[]; edges: Edge[] }): ReactNode {
  const place = (node: Node): { x: number; y: number } => {
    const angle = (nodes.indexOf(node) / nodes.length + (nodes.length === 2 ? 0.25 : 0)) * 2 * Math.PI;
    return { x: 220 * Math.sin(angle), y: -135 * Math.cos(angle) };
  };
  // One line for both directions. The edges are sorted, so it is the worse one.
  const lines = edges.filter(
    (edge, at) => !edges.slice(0, at).some((one) => one.from === edge.to && one.to === edge.from),
  );
  const ys = nodes.map((node) => place(node).y);
  const top = Math.min(...ys) - 20;
  return (
    <svg className="graph" viewBox={`-275 ${top} 550 ${Math.max(...ys) + 20 - top}`} aria-hidden>
      {lines.map((edge) => (
        <g key={edge.from.id + edge.to.id} className={TONES[edge.state]}>
          <line x1={place(edge.from).x} y1={place(edge.from).y} x2={place(edge.to).x} y2={place(edge.to).y} />
        </g>
      ))}
      {lines.map((edge) => {
        const [a, b] = [place(edge.from), place(edge.to)];
        // Diagonals cross in the middle.
        const share = nodes.length > 3 && Math.abs(a.x + b.x) + Math.abs(a.y + b.y) < 1 ? 0.3 : 0.5;
        const latency = edge.round_trip_us === null ? stateName(edge) : formatLatency(edge.round_trip_us);
        return (
          <g
            key={edge.from.id + edge.to.id}
            className="edge"
            transform={`translate(${a.x + (b.x - a.x) * share} ${a.y + (b.y - a.y) * share})`}
          >
            <rect x={-52} y={-11} width={104} height={22} rx={11} />
            <text>{edge.state === "down" ? latency : `${edge.transport.toUpperCase()} · ${latency}`}</text>
          </g>
        );
      })}
      {nodes.map((node) => (
        <g key={node.id} className={nodeState(node)[0]} transform={`translate(${place(node).x} ${place(node).y})`}>
          <rect x={-48} y={-16} width={96} height={32} rx={6} />
          <text fontWeight={600}>{node.name.slice(0, 12)}</text>
        </g>
      ))}
    </svg>
  );
}

export function Links({ nodes, statuses }: { nodes: Node[]; statuses: NodeStatus[] }): ReactNode {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const edges = statuses
    .flatMap((status) =>
      (status.links ?? []).flatMap((link): Edge[] => {
        const [from, to] = [byId.get(status.node_id), byId.get(link.node_id)];
        return from?.state === "up" && to ? [{ ...link, from, to }] : [];
      }),
    )
    .sort((a, b) => SEVERITY[b.state] - SEVERITY[a.state]);
  return (
    <Card title={t("Links")} about={t("Each node probes up to eight others twice a second, with 4 KiB each way.")}>
      <div className="links">
        {nodes.length <= MOST_DRAWN_NODES && <Graph nodes={nodes} edges={edges} />}
        <div>
          <LongTable
            rows={edges}
            rowKey={(edge) => edge.from.id + edge.to.id}
            empty={t("No node reports a link.")}
            columns={[
              { title: t("From"), cell: (edge) => edge.from.name },
              { title: t("To"), cell: (edge) => edge.to.name },
              { title: t("Transport"), cell: transportName },
              {
                title: t("Round trip"),
                kind: "number",
                cell: (edge) => (edge.round_trip_us === null ? NONE : formatLatency(edge.round_trip_us)),
              },
              { title: t("State"), cell: (edge) => <Badge tone={TONES[edge.state]}>{stateName(edge)}</Badge> },
            ]}
          />
        </div>
      </div>
    </Card>
  );
}
