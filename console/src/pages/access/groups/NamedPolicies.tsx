import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../../api/client";
import { useApi } from "../../../api/queries";
import type { NamedPolicy } from "../../../api/types";
import { href, navigate, redirect } from "../../../app/route";
import { t } from "../../../i18n";
import { formatNumber, formatUnixNs } from "../../../text/format";
import { Action } from "../../../ui/Action";
import { Code } from "../../../ui/Code";
import { ask } from "../../../ui/Dialog";
import { Card, Page } from "../../../ui/Page";
import { Loaded } from "../../../ui/Status";
import { PagedTable } from "../../../ui/Table";
import { POLICIES, policyField, policyText, policyWith, READ_A_BUCKET } from "../fields";
import { editPolicy } from "../Policy";
import { Holders } from "./Attachments";

function createPolicy(): void {
  ask({
    title: t("Create policy"),
    fields: [{ name: "name", label: t("Name") }, policyField(policyWith(READ_A_BUCKET))],
    submit: t("Create"),
    run: async (values) => {
      const body = { name: values.text("name"), policy: policyText(values) };
      const { name, warnings } = await post<NamedPolicy>("/v1/policies", body);
      return { done: t("Created {name}", { name }), warnings, after: () => navigate("policies", name) };
    },
  });
}

function deletePolicy(name: string): void {
  ask({
    title: t("Delete the policy?"),
    consequences: [t("This is refused while a user or a group has it.")],
    submit: t("Delete"),
    run: async () => {
      await remove(url`/v1/policies/${name}`);
      return { done: t("Deleted {name}", { name }), after: () => redirect("policies") };
    },
  });
}

export function NamedPolicies(): ReactNode {
  return (
    <Page
      title={t("Named policies")}
      about={t("Rights to buckets and objects that several users and groups can share.")}
      actions={<Action label={t("Create policy")} icon={Plus} kind="primary" needs="administer" run={createPolicy} />}
    >
      <div className="card">
        <PagedTable<NamedPolicy>
          {...POLICIES}
          searchable
          rowKey={(policy) => policy.name}
          empty={t("There are no named policies yet.")}
          columns={[
            { title: t("Name"), kind: "name", cell: ({ name }) => <a href={href("policies", name)}>{name}</a> },
            { title: t("Groups"), kind: "number", cell: (policy) => formatNumber(policy.groups.length) },
            { title: t("Created"), cell: (policy) => formatUnixNs(policy.created_unix_ns) },
          ]}
        />
      </div>
    </Page>
  );
}

export function NamedPolicyPage({ name }: { name: string }): ReactNode {
  const path = url`/v1/policies/${name}`;
  // The response names all its users.
  const query = useApi<NamedPolicy>(path, { everyMs: 60_000 });
  const text = query.data?.policy ?? "";
  const buttons = query.data && (
    <>
      <Action label={t("Edit policy")} needs="administer" run={() => editPolicy(`${path}/update`, text, text)} />
      <Action label={t("Delete")} kind="danger" needs="administer" run={() => deletePolicy(name)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("policies"), label: t("Named policies") }} actions={buttons}>
      <Loaded query={query}>
        {({ groups, users }) => (
          <>
            <Card title={t("Policy")}>
              <Code>{text}</Code>
            </Card>
            <div className="columns">
              <Holders policy={name} kind="group" names={groups} />
              <Holders policy={name} kind="user" names={users} />
            </div>
          </>
        )}
      </Loaded>
    </Page>
  );
}
