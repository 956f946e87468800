import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import type { Target } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatNumber } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { PagedTable } from "../../ui/Table";
import { createTarget } from "./actions";

export function TargetAccess({ target }: { target: Target }): ReactNode {
  const count = target.hosts.length;
  if (count > 0) return <Badge tone="good">{t("{count} allowed host|{count} allowed hosts", { count })}</Badge>;
  return target.closed ? <Badge>{t("No host")}</Badge> : <Badge tone="warning">{t("Open to root on a node")}</Badge>;
}

export function Targets(): ReactNode {
  return (
    <Page
      title={t("Hosts and targets")}
      about={t("A target is a set of volumes, with the hosts that may use them over NVMe-oF and iSCSI.")}
      actions={<Action label={t("Create target")} icon={Plus} kind="primary" needs="provision" run={createTarget} />}
    >
      <div className="card">
        <PagedTable<Target>
          path="/v1/targets"
          member="targets"
          filters={{ brief: "true" }}
          searchable
          rowKey={(target) => target.id}
          empty={t("There are no targets yet. The first volume creates one.")}
          columns={[
            { title: t("Name"), kind: "name", cell: ({ name }) => <a href={href("hosts", name)}>{name}</a> },
            { title: t("Access"), cell: (target) => <TargetAccess target={target} /> },
            { title: t("Volumes"), kind: "number", cell: (target) => formatNumber(target.volume_count ?? 0) },
            { title: "NQN", cell: (target) => <code>{target.nqn}</code> },
          ]}
        />
      </div>
    </Page>
  );
}
