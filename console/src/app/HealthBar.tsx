import type { ReactNode } from "react";
import { messageOf } from "../api/client";
import { HEALTH_PATH, useApi } from "../api/queries";
import type { ClusterStatus, Health } from "../api/types";
import { locale, t } from "../i18n";
import { causesFirst } from "../pages/overview/Problems";
import { endpointOf } from "../text/addresses";
import { Sentence } from "../ui/Code";
import { Notice } from "../ui/Status";
import { href } from "./route";

function OtherConsoles({ health, status }: { health: Health; status: ClusterStatus }): ReactNode {
  const links = status.nodes.flatMap((node) => {
    const address = node.gateways.find((gateway) => gateway.service === "admin")?.address;
    const srpc = health.nodes.find((one) => one.id === node.node_id)?.address ?? "";
    const authority = address && endpointOf(address, srpc.slice(0, srpc.lastIndexOf(":"))).authority;
    if (!authority || authority === location.host) return [];
    return (
      <a key={node.node_id} className="spaced" href={`${location.protocol}//${authority}/`}>
        {authority}
      </a>
    );
  });
  return (
    links.length > 0 && (
      <p>
        {t("Every node has this console:")} {links.slice(0, 5)}
      </p>
    )
  );
}

/** Polls the cluster's health for all pages, and says on each when something is wrong. */
export function HealthBar({ isOverview }: { isOverview: boolean }): ReactNode {
  const health = useApi<Health>(HEALTH_PATH, { everyMs: 1000, timeoutMs: 8000 });
  // Read while this node still responds.
  const { data: status } = useApi<ClusterStatus>(health.data?.cluster ? "/v1/cluster/status" : undefined, {
    everyMs: false,
  });
  if (health.error) {
    const time = new Date(health.dataUpdatedAt).toLocaleTimeString(locale());
    return (
      <Notice tone="bad">
        <p>
          <b>{messageOf(health.error)}</b> {health.data && t("The cluster's state is unknown since {time}.", { time })}
        </p>
        {health.data && status && <OtherConsoles health={health.data} status={status} />}
      </Notice>
    );
  }
  const problem = health.data && causesFirst(health.data)[0];
  if (!health.data || health.data.healthy || isOverview) return null;
  return (
    <Notice tone={health.data.groups.unavailable > 0 ? "bad" : "warning"}>
      <b>{t("The cluster is not healthy.")}</b> {problem && <Sentence>{`${problem.what}.`}</Sentence>}{" "}
      <a href={href("overview")}>{t("See what to do")}</a>
    </Notice>
  );
}
