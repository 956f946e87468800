import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import type { Volume } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatNumber, formatUnixNs, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { type Column, PagedTable } from "../../ui/Table";
import { createVolume } from "./actions";

export function volumeColumns(): Column<Volume>[] {
  return [
    {
      title: t("Name"),
      kind: "name",
      cell: (volume) => (
        <>
          <a href={href("volumes", volume.name)}>{volume.name}</a>
          {volume.may_have_lost && <Badge tone="bad">{t("Some may be lost")}</Badge>}
        </>
      ),
    },
    { title: t("Size"), kind: "number", cell: (volume) => formatBytes(volume.bytes) },
    { title: t("Pool"), cell: (volume) => volume.pool },
  ];
}

export function Volumes(): ReactNode {
  return (
    <Page
      title={t("Volumes")}
      about={t("Disks for machines and databases, over NVMe-oF, iSCSI and vhost-user.")}
      actions={<Action label={t("Create volume")} icon={Plus} kind="primary" needs="provision" run={createVolume} />}
    >
      <div className="card">
        <PagedTable<Volume>
          path="/v1/volumes"
          member="volumes"
          searchable
          rowKey={(volume) => volume.id}
          empty={t("There are no volumes yet.")}
          columns={[
            ...volumeColumns(),
            {
              title: t("Targets"),
              kind: "name",
              cell: (volume) => volume.targets.map((one) => one.name).join(", ") || NONE,
            },
            { title: t("Snapshots"), kind: "number", cell: (volume) => formatNumber(volume.snapshots) },
            { title: t("Created"), cell: (volume) => formatUnixNs(volume.created_unix_ns) },
          ]}
        />
      </div>
    </Page>
  );
}
