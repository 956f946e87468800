import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Target, Volume } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { Action } from "../../ui/Action";
import { Card, Facts, Page } from "../../ui/Page";
import { Badge, Loaded, Notice } from "../../ui/Status";
import { LongTable, PagedTable } from "../../ui/Table";
import { volumeColumns } from "../volumes/Volumes";
import * as actions from "./actions";
import { ConnectedHosts } from "./ConnectedHosts";
import { HowToConnect } from "./HowToConnect";
import { TargetAccess } from "./Targets";

function AllowedHosts({ target }: { target: Target }): ReactNode {
  return (
    <Card
      title={t("Allowed hosts")}
      actions={<Action label={t("Allow host")} icon={Plus} needs="provision" run={() => actions.allowHost(target)} />}
    >
      <LongTable
        rows={target.hosts}
        rowKey={(host) => host.name}
        empty={
          target.closed ? t("No host may connect.") : t("Root on a node, and any host in an open network, may connect.")
        }
        columns={[
          { title: t("Host"), kind: "name", cell: (host) => <code>{host.name}</code> },
          {
            title: t("Authentication"),
            cell: (host) => (
              <>
                {host.has_secret && <Badge tone="good">{t("Secret")}</Badge>}
                {host.has_tls_key && <Badge tone="good">TLS</Badge>}
                {!host.has_secret && !host.has_tls_key && <Badge>{t("None")}</Badge>}
              </>
            ),
          },
          {
            title: t("Actions"),
            kind: "actions",
            cell: ({ name }) => (
              <Action
                label={t("Revoke")}
                of={name}
                kind="quiet danger"
                needs="provision"
                run={() => actions.revokeHost(target, name)}
              />
            ),
          },
        ]}
      />
    </Card>
  );
}

function Details({ target }: { target: Target }): ReactNode {
  const open = [...new Set(target.open_elsewhere?.map((one) => one.target))];
  return (
    <>
      {open.length > 0 && (
        <Notice tone="warning">
          {t("Some of these volumes are also on open targets, where other hosts can use them: {names}.", {
            names: open.join(", "),
          })}
        </Notice>
      )}
      <Facts
        facts={[
          [t("Access"), <TargetAccess target={target} />],
          ["NQN", <code>{target.nqn}</code>],
          ["IQN", <code>{target.iqn}</code>],
        ]}
      />
      <div className="columns">
        <AllowedHosts target={target} />
        <ConnectedHosts sessions={target.connected ?? []} partial={target.connected_incomplete ?? false} />
      </div>
      <Card
        title={t("Volumes")}
        actions={<Action label={t("Attach")} icon={Plus} needs="provision" run={() => actions.attach({ target })} />}
      >
        <PagedTable<Volume>
          path="/v1/volumes"
          member="volumes"
          filters={{ target: target.name }}
          rowKey={(volume) => volume.id}
          empty={t("This target has no volumes.")}
          columns={[
            ...volumeColumns(),
            {
              title: t("Actions"),
              kind: "actions",
              cell: (volume) => (
                <Action
                  label={t("Detach")}
                  of={volume.name}
                  kind="quiet danger"
                  needs="provision"
                  run={() => actions.detach(target.name, volume)}
                />
              ),
            },
          ]}
        />
      </Card>
      <Card title={t("Connect")}>
        <HowToConnect target={target} />
      </Card>
    </>
  );
}

export function TargetPage({ name }: { name: string }): ReactNode {
  const query = useApi<Target>(url`/v1/targets/${name}?brief=true`);
  const target = query.data;
  const buttons = target && (
    <>
      <Action label={t("Edit")} needs="provision" run={() => actions.editTarget(target)} />
      <Action label={t("Delete")} kind="danger" needs="provision" run={() => actions.deleteTarget(target)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("hosts"), label: t("Hosts and targets") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details target={found} />}</Loaded>
    </Page>
  );
}
