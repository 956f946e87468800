import type { ReactNode } from "react";
import type { HostSession } from "../../api/types";
import { t } from "../../i18n";
import { Card } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { LongTable } from "../../ui/Table";

export function ConnectedHosts({ sessions }: { sessions: HostSession[] }): ReactNode {
  return (
    <Card title={t("Connected hosts")}>
      <LongTable
        rows={sessions}
        rowKey={(session) => JSON.stringify(session)}
        empty={t("No host is connected.")}
        columns={[
          { title: t("Host"), kind: "name", cell: (session) => <code>{session.host}</code> },
          {
            title: t("Address"),
            cell: (session) => (
              <>
                <span>{session.address}</span>
                {session.must_reconnect && <Badge tone="warning">{t("Must reconnect")}</Badge>}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}
