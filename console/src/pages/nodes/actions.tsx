import { get, post, remove, url } from "../../api/client";
import type { Device, Health, JoinToken, Losses, Node } from "../../api/types";
import { navigate } from "../../app/route";
import { t } from "../../i18n";
import { shell } from "../../text/addresses";
import { exactBytes, formatBytes, formatTime } from "../../text/format";
import { Code } from "../../ui/Code";
import { ask, reserveDialog } from "../../ui/Dialog";
import { postEdits, unchanged } from "../../ui/unchanged";

export function addNode(health: Health): void {
  ask({
    title: t("Add node"),
    about: health.cluster
      ? t("A new node joins with a token, which gives access to all of the cluster. Keep it secret.")
      : t(
          "This node first becomes a cluster of one, for good. Its data gets three replicas once there are three nodes.",
        ),
    fields: [
      {
        name: "trusted",
        kind: "checkbox",
        label: t("The network is trusted"),
        hint: t("Traffic between machines is then not encrypted. Otherwise TCP uses TLS."),
        shown: () => !health.cluster,
      },
    ],
    submit: t("Create a join token"),
    run: async (values) => {
      const token = await post<JoinToken>(health.cluster ? "/v1/cluster/token" : "/v1/cluster/init", {
        trusted_network: values.flag("trusted") || undefined,
      });
      return {
        done: t("Run this on the new node"),
        warnings: token.loopback ? [t("The cluster listens on loopback, so only nodes on this machine can join.")] : [],
        details: (
          <Code label={t("Valid until {time}", { time: formatTime(token.expires_unix_s * 1000) })}>
            {shell`cairnd --data DIR --set cluster.address=ADDRESS --join ${token.join_token}`}
          </Code>
        ),
      };
    },
  });
}

export function placeNode(node: Node): void {
  ask({
    title: t("Set rack and zone"),
    about: t("Pools whose failure domain is the rack or the zone move their data to match."),
    fields: [
      { name: "rack", label: t("Rack"), initial: node.rack, optional: true },
      { name: "zone", label: t("Zone"), initial: node.zone, optional: true },
    ],
    requires: unchanged([node.rack, node.zone], async () => {
      const now = (await get<{ nodes: Node[] }>("/v1/nodes")).nodes.find(({ id }) => id === node.id);
      return [now?.rack, now?.zone];
    }),
    submit: t("Save"),
    run: async (values) => {
      await postEdits(url`/v1/nodes/${node.id}/update`, values, (from) => ({
        rack: from.text("rack"),
        zone: from.text("zone"),
      }));
      return { done: t("Saved") };
    },
  });
}

export function drain(path: string, name: string, stop: boolean): void {
  ask({
    title: stop ? t("Stop draining {name}?", { name }) : t("Drain {name}?", { name }),
    about: stop
      ? t("Data may be placed on it again.")
      : t("Its data moves elsewhere in the background. Clients go on."),
    submit: stop ? t("Stop draining") : t("Drain"),
    run: async () => {
      await post(path, { stop });
      return { done: stop ? t("Stopped draining {name}", { name }) : t("Draining {name}", { name }) };
    },
  });
}

export function beginMaintenance({ id, name, maintenance }: Node): void {
  const title = maintenance ? t("Extend maintenance") : t("Begin maintenance");
  ask({
    title,
    about: t("Its leaders move away, and its data is not rebuilt while it is down. Stop it once it has no leaders."),
    fields: [{ name: "minutes", label: t("Minutes from now"), initial: "60" }],
    submit: title,
    run: async (values) => {
      await post(url`/v1/nodes/${id}/maintenance`, { seconds: 60 * values.count("minutes") });
      return { done: t("Node {name} is in maintenance", { name }) };
    },
  });
}

export function endMaintenance({ id, name }: Node): void {
  ask({
    title: t("End maintenance"),
    about: t("The node leads again. If it stays down, its data is rebuilt elsewhere."),
    submit: t("End maintenance"),
    run: async () => {
      await post(url`/v1/nodes/${id}/maintenance`, { stop: true });
      return { done: t("The maintenance of node {name} has ended", { name }) };
    },
  });
}

function lostGroups(count: number): string[] {
  return count > 0
    ? [
        t(
          "{count} group has lost its data; “cairn check lost” lists what is affected.|{count} groups have lost their data; “cairn check lost” lists what is affected.",
          { count },
        ),
      ]
    : [];
}

/** Names the pools that lose data, or all but one copy, with the node or device at this path. Empty if none does. */
async function describeLosses(path: string): Promise<[losses: string, unverified: string, guests: string]> {
  const plan = await get<Losses>(`${path}/losses`);
  const pools = [...new Set(plan.losses.map((loss) => loss.pool))].join(", ");
  const unverified = (plan.unverified_pools ?? []).join(", ");
  return [
    pools && t("Data of these pools is lost: {pools}. “cairn check lost” lists it.", { pools }),
    unverified &&
      t("One unverified copy is left of these pools: {pools}. To verify it first, run “cairn check scrub --all”.", {
        pools: unverified,
      }),
    plan.may_fence_guests
      ? [
          t("Running vhost guests may lose their disks and unwritten data. Restart them and their daemons."),
          t("Hosts with persistent reservations may have to register again."),
          t("Keep hosts off that were recently preempted, expelled or detached: they may be able to write again."),
        ].join(" ")
      : "",
  ];
}

export async function removeNode(node: Node): Promise<void> {
  const askHere = reserveDialog();
  const { name } = node;
  const path = url`/v1/nodes/${node.id}`;
  const isDead = node.state !== "up";
  const [losses, unverified, guests] = isDead ? await describeLosses(path) : ["", "", ""];
  askHere({
    title: t("Remove node {name}?", { name }),
    consequences: isDead
      ? [
          t(
            "The node does not respond. Its replicas, with {size}, are given up, and it can never return to this cluster.",
            {
              size: formatBytes(node.replica_bytes),
            },
          ),
          losses ||
            t("The other nodes have all data. They rebuild the replicas, for which you may have to add a node."),
          unverified !== "" && unverified,
          guests !== "" && guests,
        ]
      : [t("Its data moves to the other nodes first. Then it leaves the cluster for good.")],
    confirmWith: name,
    submit: t("Remove"),
    run: async () => {
      const removed = await remove<{ lost_groups: number }>(`${path}?${losses ? "lost" : "dead"}=${String(isDead)}`);
      return {
        done: t("Removing node {name}", { name }),
        warnings: lostGroups(removed.lost_groups),
        after: () => navigate("nodes"),
      };
    },
  });
}

export function addDevice(node: Node): void {
  ask({
    title: t("Add a device to {name}", { name: node.name }),
    about: t("Cairn formats it. A disk that is not blank is refused."),
    fields: [
      {
        name: "path",
        label: t("Path"),
        placeholder: "/dev/disk/by-id/nvme-…",
        hint: t("A path that does not exist becomes a file that serves as a device."),
      },
    ],
    submit: t("Format and add"),
    run: async (values) => {
      const path = values.text("path");
      const added = await post<{ warning: string }>(url`/v1/nodes/${node.id}/devices`, { path });
      return { done: t("Added {name}", { name: path }), warnings: added.warning ? [added.warning] : [] };
    },
  });
}

export function setClass(device: Device): void {
  ask({
    title: t("Set class"),
    about: t("A pool with a class uses only the devices of that class."),
    fields: [{ name: "class", label: t("Class"), initial: device.class, optional: true, placeholder: "nvme" }],
    requires: unchanged(device.class, async () => {
      const { nodes } = await get<{ nodes: { devices: Device[] }[] }>("/v1/cluster/devices");
      return nodes.flatMap(({ devices }) => devices).find(({ id }) => id === device.id)?.class;
    }),
    submit: t("Save"),
    run: async (values) => {
      await post(url`/v1/devices/${device.id}/update`, { class: values.text("class") });
      return { done: t("Saved") };
    },
  });
}

export async function removeDevice(device: Device): Promise<void> {
  const askHere = reserveDialog();
  const name = device.path;
  const isLost = device.state === "missing" || device.state === "failed";
  const path = url`/v1/devices/${device.id}`;
  const [losses, unverified, guests] = isLost ? await describeLosses(path) : ["", "", ""];
  askHere({
    title: t("Remove device {name}?", { name }),
    consequences: isLost
      ? [t("Everything on this device is given up."), ...[losses, unverified, guests].filter(Boolean)]
      : [t("Cairn erases its label and stops using it. The device must be drained first.")],
    confirmWith: isLost ? name.split("/").at(-1) : undefined,
    submit: t("Remove"),
    run: async () => {
      const removed = await remove<{ lost_groups: number }>(`${path}?lost=${String(losses !== "")}`);
      return { done: t("Removed {name}", { name }), warnings: lostGroups(removed.lost_groups) };
    },
  });
}

export function limitRebuild(bytesPerSecond: number): void {
  ask({
    title: t("Limit the rate"),
    fields: [
      {
        name: "rate",
        label: t("Bytes per second"),
        initial: exactBytes(bytesPerSecond),
        optional: true,
        placeholder: "200MiB",
        hint: t("Without a limit, copies yield to clients by themselves."),
      },
    ],
    requires: unchanged(bytesPerSecond, async () => (await get<Health>("/v1/health")).rebuild.bytes_per_second_limit),
    submit: t("Save"),
    run: async (values) => {
      await post("/v1/cluster/rebuild-rate", { bytes_per_second: values.size("rate") });
      return { done: t("Saved") };
    },
  });
}
