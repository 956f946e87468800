import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import type { Snapshot, Volume } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatUnixNs } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { type Column, PagedTable } from "../../ui/Table";
import { clone, deleteSnapshot, rollBack, takeSnapshot } from "./actions";

/** Of one volume, or of all. */
export function SnapshotTable({ volume }: { volume?: Volume }): ReactNode {
  const fullName = (snapshot: Snapshot): string => `${snapshot.volume}@${snapshot.name}`;
  const ofVolume: Column<Snapshot> = {
    title: t("Volume"),
    kind: "name",
    cell: (snapshot) => <a href={href("volumes", snapshot.volume)}>{snapshot.volume}</a>,
  };
  return (
    <PagedTable<Snapshot>
      path="/v1/snapshots"
      member="snapshots"
      filters={volume && { volume: volume.name }}
      searchable={!volume}
      rowKey={fullName}
      empty={t("There are no snapshots yet.")}
      columns={[
        ...(volume ? [] : [ofVolume]),
        { title: t("Snapshot"), kind: "name", cell: (snapshot) => snapshot.name },
        { title: t("Size"), kind: "number", cell: (snapshot) => formatBytes(snapshot.bytes) },
        { title: t("Taken"), cell: (snapshot) => formatUnixNs(snapshot.created_unix_ns) },
        {
          title: t("Actions"),
          kind: "actions",
          cell: (snapshot) => {
            const name = fullName(snapshot);
            return (
              <>
                <Action
                  label={t("Clone")}
                  of={name}
                  kind="quiet"
                  needs="provision"
                  run={() => clone(name, { source: name })}
                />
                <Action
                  label={t("Roll back")}
                  of={name}
                  kind="quiet"
                  needs="provision"
                  run={() => rollBack(snapshot)}
                />
                <Action
                  label={t("Delete")}
                  of={name}
                  kind="quiet danger"
                  needs="provision"
                  run={() => deleteSnapshot(snapshot)}
                />
              </>
            );
          },
        },
      ]}
    />
  );
}

export function Snapshots(): ReactNode {
  return (
    <Page
      title={t("Snapshots")}
      about={t("Earlier states of volumes. A snapshot takes space only for what has changed since.")}
      actions={
        <Action label={t("Take snapshot")} icon={Plus} kind="primary" needs="provision" run={() => takeSnapshot()} />
      }
    >
      <div className="card">
        <SnapshotTable />
      </div>
    </Page>
  );
}
