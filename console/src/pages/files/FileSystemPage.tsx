import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { FileSystem } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { endpointOf, shell } from "../../text/addresses";
import { formatBytes, formatNumber, formatUnixNs, formatUse } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { Card, Facts, Page } from "../../ui/Page";
import { Badge, Loaded, Notice } from "../../ui/Status";
import { LongTable } from "../../ui/Table";
import { mountCommand, PLACEHOLDERS } from "../access/clientKeys/commands";
import { CreateClientKey } from "../access/clientKeys/CreateClientKey";
import { LoopbackNotice } from "../hosts/HowToConnect";
import * as actions from "./fileSystemActions";

function Networks({ system }: { system: FileSystem }): ReactNode {
  return (
    <Card
      title={t("Allowed networks")}
      actions={
        <Action label={t("Allow network")} icon={Plus} needs="provision" run={() => actions.allowNetwork(system)} />
      }
    >
      <LongTable
        rows={system.exports}
        rowKey={(one) => one.network}
        empty={t("No machine may mount it by NFS.")}
        columns={[
          { title: t("Network"), cell: (one) => <code>{one.network}</code> },
          {
            title: t("Access"),
            cell: (one) => (
              <>
                <span>{one.read_only ? t("Read only") : t("Read and write")}</span>
                {one.root_squash && <Badge>{t("Root squash")}</Badge>}
                {one.server_groups && <Badge>{t("Server groups")}</Badge>}
              </>
            ),
          },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (one) => (
              <>
                <Action
                  label={t("Edit")}
                  of={one.network}
                  kind="quiet"
                  needs="provision"
                  run={() => actions.allowNetwork(system, one)}
                />
                <Action
                  label={t("Revoke")}
                  of={one.network}
                  kind="quiet danger"
                  needs="provision"
                  run={() => actions.revokeNetwork(system, one.network)}
                />
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}

function Snapshots({ system }: { system: FileSystem }): ReactNode {
  return (
    <Card
      title={t("Snapshots")}
      actions={
        <Action label={t("Take snapshot")} icon={Plus} needs="provision" run={() => actions.takeSnapshot(system)} />
      }
    >
      <LongTable
        rows={system.snapshots}
        rowKey={(snapshot) => snapshot.name}
        empty={t("There are no snapshots yet.")}
        columns={[
          { title: t("Snapshot"), kind: "name", cell: (snapshot) => snapshot.name },
          { title: t("Taken"), cell: (snapshot) => formatUnixNs(snapshot.created_unix_ns) },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (snapshot) => (
              <Action
                label={t("Delete")}
                of={snapshot.name}
                kind="quiet danger"
                needs="provision"
                run={() => actions.deleteSnapshot(system, snapshot)}
              />
            ),
          },
        ]}
      />
    </Card>
  );
}

function HowToMount({ system }: { system: FileSystem }): ReactNode {
  const floating = useApi<{ addresses: { address: string }[] }>("/v1/addresses", { everyMs: 60_000 }).data
    ?.addresses[0];
  const nfs = system.nfs ? endpointOf(system.nfs) : undefined;
  // A floating address outlives its node.
  const host = floating?.address ?? nfs?.host ?? "";
  const source = `${host.includes(":") ? `[${host}]` : host}:/${system.name}`;
  const options = nfs?.port === "2049" ? "vers=4.2" : `vers=4.2,port=${nfs?.port ?? ""}`;
  return (
    <Card title={t("Connect")} actions={<CreateClientKey system={system.name} />}>
      {nfs?.isLoopback && <LoopbackNotice setting="listen.nfs" />}
      {nfs && <Code label="NFS">{shell`mount -t nfs -o ${options} ${source} /mnt`}</Code>}
      <Code label={t("FUSE, on a node")}>{shell`cairn fs mount ${system.name} /mnt`}</Code>
      <Code label={t("FUSE, on another machine")}>{mountCommand(system.name, PLACEHOLDERS)}</Code>
    </Card>
  );
}

function Details({ system }: { system: FileSystem }): ReactNode {
  const { available, usage, quota } = system;
  return (
    <>
      {!available && <Notice tone="bad">{t("This file system does not respond. The overview says why.")}</Notice>}
      <Facts
        facts={[
          [t("Space used"), available && formatUse(usage.bytes, quota.bytes, formatBytes)],
          [t("Available"), available && formatBytes(usage.available_bytes)],
          [t("Files"), available && formatUse(usage.files, quota.files, formatNumber)],
          [t("Pool"), system.pool],
          [t("Created"), formatUnixNs(system.created_unix_ns)],
        ]}
      />
      <div className="columns">
        <Networks system={system} />
        <Snapshots system={system} />
      </div>
      <HowToMount system={system} />
    </>
  );
}

export function FileSystemPage({ name }: { name: string }): ReactNode {
  const query = useApi<FileSystem>(url`/v1/file-systems/${name}`);
  const system = query.data;
  const buttons = system && (
    <>
      <Action label={t("Set quota")} needs="provision" run={() => actions.setQuota(system)} />
      <Action label={t("Delete")} kind="danger" needs="provision" run={() => actions.deleteFileSystem(system)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("file-systems"), label: t("File systems") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details system={found} />}</Loaded>
    </Page>
  );
}
