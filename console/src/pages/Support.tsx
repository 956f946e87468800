import { Download } from "lucide-react";
import { type ReactNode, useState } from "react";
import { callForText } from "../api/client";
import type { SilentNode } from "../api/types";
import { currentSession } from "../app/session";
import { t } from "../i18n";
import { Action } from "../ui/Action";
import { Code } from "../ui/Code";
import { saveFile } from "../ui/download";
import { Card, Page } from "../ui/Page";
import { SilentNodes } from "../ui/Status";

export function Support(): ReactNode {
  const [busy, setBusy] = useState(false);
  const [silent, setSilent] = useState<SilentNode[]>([]);
  const collect = async (): Promise<void> => {
    setBusy(true);
    try {
      // Saved as text: JavaScript would round its 64-bit numbers.
      const text = await callForText("GET", "/v1/support-bundle");
      const time = new Date().toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-");
      saveFile(`cairn-support-${time}.json`, text, "application/json");
      setSilent((JSON.parse(text) as { silent: SilentNode[] }).silent);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Page title={t("Support")} about={`Cairn ${currentSession().version}`}>
      <Card
        title={t("Support bundle")}
        actions={
          <Action
            label={busy ? t("Working…") : t("Download bundle")}
            icon={Download}
            kind="primary"
            disabled={busy}
            run={collect}
          />
        }
      >
        <p>{t("One file with the health, settings, metrics and recent log of all nodes, for a bug report.")}</p>
        <p>
          {t(
            "It has no secrets and no stored data. It does have names and addresses, so read it before you publish it.",
          )}
        </p>
        <SilentNodes nodes={silent} />
        <Code label={t("The same from the command line")}>cairn support-bundle</Code>
      </Card>
      <p>
        <a href="./licenses.txt">{t("Licenses of the libraries in this console")}</a>
      </p>
    </Page>
  );
}
