import type { ReactNode } from "react";
import { useClusterStatus, useHealth } from "../../api/queries";
import { t } from "../../i18n";
import { Page } from "../../ui/Page";
import { OffSiteCard } from "../backups/Coverage";
import { Rebuild } from "../nodes/Rebuild";
import { Capacity, Safety, Speed } from "./Answers";
import { HistoryCharts } from "./HistoryCharts";
import { Problems, problemsOf } from "./Problems";

export function Overview(): ReactNode {
  const { data: health, error } = useHealth();
  const { data: status } = useClusterStatus(health, health?.cluster ? 30_000 : 4000);
  const problems = health ? problemsOf(health, status) : [];
  return (
    <Page title={t("Overview")}>
      {health && (
        <>
          <div className="answers">
            <Safety health={health} problems={problems} isStale={error !== null} />
            <Speed health={health} isStale={error !== null} />
            <Capacity health={health} isStale={error !== null} />
          </div>
          <Problems problems={problems} />
          <Rebuild health={health} />
          <OffSiteCard />
          <HistoryCharts />
        </>
      )}
    </Page>
  );
}
