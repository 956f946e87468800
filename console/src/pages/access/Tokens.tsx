import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../api/client";
import type { NewToken, Token } from "../../api/types";
import { currentSession, type Session } from "../../app/session";
import { t } from "../../i18n";
import { formatUnixNs, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { ask } from "../../ui/Dialog";
import { Page } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { PagedTable } from "../../ui/Table";

export function roleName(role: Session["role"] | "none"): string {
  return {
    none: t("None"),
    viewer: t("Viewer"),
    provisioner: t("Provisioner"),
    operator: t("Operator"),
    administrator: t("Administrator"),
    user: t("User"),
  }[role];
}

function createToken(): void {
  ask({
    title: t("Create token"),
    fields: [
      { name: "name", label: t("Name") },
      {
        name: "role",
        label: t("Role"),
        options: [
          ["viewer", t("Viewer: reads the state")],
          ["provisioner", t("Provisioner: manages volumes and file systems")],
          ["operator", t("Operator: both, and drains and quotas")],
          ["administrator", t("Administrator: everything")],
        ],
      },
      {
        name: "scope",
        label: t("Scope"),
        optional: true,
        placeholder: "k8s-",
        hint: t("It may use only names that begin with this."),
        shown: (values) => values.text("role") === "provisioner",
      },
      { name: "days", label: t("Valid for days"), initial: "90" },
    ],
    submit: t("Create"),
    run: async (values) => {
      const days = values.count("days");
      if (days < 1 || days > 3650) throw new Error(t("A token can be valid for 1 to 3,650 days."));
      const { name, token } = await post<NewToken>("/v1/tokens", {
        name: values.text("name"),
        role: values.text("role"),
        scope: values.optional("scope"),
        valid_seconds: days * 86_400,
      });
      return {
        done: t("Created {name}", { name }),
        details: <Code label={t("Token (shown only once)")}>{token}</Code>,
      };
    },
  });
}

function revokeToken({ name }: Token): void {
  ask({
    title: t("Revoke {name}?", { name }),
    consequences: [
      t("Programs and console sessions that use this token stop working at once."),
      !currentSession().login && name === currentSession().name && t("That includes your own session."),
    ],
    submit: t("Revoke"),
    run: async () => {
      await remove(url`/v1/tokens/${name}`);
      return { done: t("Revoked {name}", { name }) };
    },
  });
}

export function Tokens(): ReactNode {
  return (
    <Page
      title={t("Admin tokens")}
      about={t("Credentials for this console, the command line and the admin API. The audit log names each.")}
      actions={<Action label={t("Create token")} icon={Plus} kind="primary" run={createToken} />}
    >
      <div className="card">
        <PagedTable<Token>
          path="/v1/tokens"
          member="tokens"
          searchable
          rowKey={(token) => token.name}
          empty={t("There are no named tokens yet. Give each person and program their own.")}
          columns={[
            { title: t("Name"), kind: "name", cell: (token) => <b>{token.name}</b> },
            { title: t("Role"), cell: (token) => roleName(token.role) },
            { title: t("Scope"), cell: (token) => token.scope ?? NONE },
            {
              title: t("Expires"),
              cell: (token) =>
                token.expired ? <Badge tone="warning">{t("Expired")}</Badge> : formatUnixNs(token.expires_unix_ns),
            },
            {
              title: t("Actions"),
              kind: "actions",
              cell: (token) => (
                <Action label={t("Revoke")} of={token.name} kind="quiet danger" run={() => revokeToken(token)} />
              ),
            },
          ]}
        />
      </div>
    </Page>
  );
}
