import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Volume } from "../../api/types";
import { href } from "../../app/route";
import { may } from "../../app/session";
import { t } from "../../i18n";
import { shell } from "../../text/addresses";
import { formatBytes, formatNumber, formatRate, formatUnixNs } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { Card, Facts, Page } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/Status";
import { Table } from "../../ui/Table";
import { PLACEHOLDERS, serveCommand } from "../access/clientKeys/commands";
import { CreateClientKey } from "../access/clientKeys/CreateClientKey";
import { attach, detach } from "../hosts/actions";
import { ConnectedHosts } from "../hosts/ConnectedHosts";
import { HowToConnect } from "../hosts/HowToConnect";
import * as actions from "./actions";
import { SnapshotTable } from "./Snapshots";

function limitsText({ limits }: Volume): string {
  const parts = [
    limits.iops > 0 && `${formatNumber(limits.iops)} IOPS`,
    limits.bytes_per_second > 0 && formatRate(limits.bytes_per_second),
  ];
  return parts.filter(Boolean).join(", ") || t("None");
}

function Targets({ volume }: { volume: Volume }): ReactNode {
  return (
    <Card
      title={t("Targets")}
      actions={<Action label={t("Attach")} icon={Plus} needs="provision" run={() => attach({ volume })} />}
    >
      <Table
        rows={volume.targets}
        rowKey={(target) => target.name}
        empty={t("No host can see this volume until it is attached to a target.")}
        columns={[
          { title: t("Target"), kind: "name", cell: ({ name }) => <a href={href("hosts", name)}>{name}</a> },
          { title: t("Namespace"), kind: "number", cell: (target) => target.namespace },
          { title: "LUN", kind: "number", cell: (target) => target.lun },
          {
            title: t("Actions"),
            kind: "actions",
            cell: ({ name }) => (
              <Action
                label={t("Detach")}
                of={name}
                kind="quiet danger"
                needs="provision"
                run={() => detach(name, volume)}
              />
            ),
          },
        ]}
      />
    </Card>
  );
}

function Details({ volume }: { volume: Volume }): ReactNode {
  const labels = Object.entries(volume.labels ?? {}).map(([name, value]) => `${name}=${value}`);
  return (
    <>
      {volume.may_have_lost && (
        <Notice tone="bad">
          {t("A lost device may have held parts of this volume. I/O to those parts fails until you accept the loss:")}{" "}
          <code>{shell`cairn volume accept-loss ${volume.name}`}</code>
        </Notice>
      )}
      <Facts
        facts={[
          [t("Size"), formatBytes(volume.bytes)],
          [t("Written"), volume.mapped_bytes !== undefined && formatBytes(volume.mapped_bytes)],
          [t("Pool"), volume.pool],
          [t("Width"), volume.width?.toString()],
          [t("Leading node"), volume.leading_node],
          [t("Block size"), formatBytes(volume.block_bytes)],
          [t("Limits"), limitsText(volume)],
          [t("Clone of"), volume.source],
          [t("Created"), formatUnixNs(volume.created_unix_ns)],
          [t("Labels"), labels.join(", ")],
          [t("Latency"), may("view") && <a href={href("performance", volume.name)}>{t("See where the time goes")}</a>],
        ]}
      />
      <div className="columns">
        <Targets volume={volume} />
        <ConnectedHosts sessions={volume.connected ?? []} partial={volume.connected_incomplete ?? false} />
      </div>
      <Card
        title={t("Snapshots")}
        actions={
          <Action label={t("Take snapshot")} icon={Plus} needs="provision" run={() => actions.takeSnapshot(volume)} />
        }
      >
        <SnapshotTable volume={volume} />
      </Card>
      <Card title={t("Connect")} actions={<CreateClientKey volume={volume.name} />}>
        {volume.targets[0] && <HowToConnect target={volume.targets[0]} volumeId={volume.id} />}
        <Code label={t("For QEMU, on the hypervisor")}>{serveCommand(volume.name, PLACEHOLDERS)}</Code>
      </Card>
    </>
  );
}

export function VolumePage({ name }: { name: string }): ReactNode {
  const query = useApi<Volume>(url`/v1/volumes/${name}`);
  const volume = query.data;
  const buttons = volume && (
    <>
      <Action label={t("Grow")} needs="provision" run={() => actions.growVolume(volume)} />
      <Action label={t("Rename")} needs="provision" run={() => actions.renameVolume(volume)} />
      <Action label={t("Set limits")} needs="provision" run={() => actions.limitVolume(volume)} />
      <Action label={t("Clone")} needs="provision" run={() => actions.clone(name, { clone_of: `id:${volume.id}` })} />
      <Action label={t("Shrink")} kind="danger" needs="provision" run={() => actions.shrinkVolume(volume)} />
      <Action label={t("Delete")} kind="danger" needs="provision" run={() => actions.deleteVolume(volume)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("volumes"), label: t("Volumes") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details volume={found} />}</Loaded>
    </Page>
  );
}
