import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../../api/client";
import { useApi } from "../../../api/queries";
import type { UserGroup } from "../../../api/types";
import { href, navigate, redirect } from "../../../app/route";
import { t } from "../../../i18n";
import { formatNumber, formatUnixNs, NONE } from "../../../text/format";
import { Action } from "../../../ui/Action";
import { ask, warningsOf } from "../../../ui/Dialog";
import type { FieldSpec, Values } from "../../../ui/Field";
import { Facts, Page } from "../../../ui/Page";
import { Loaded } from "../../../ui/Status";
import { PagedTable } from "../../../ui/Table";
import { postEdits, unchangedAt } from "../../../ui/unchanged";
import { GROUPS } from "../fields";
import { roleName } from "../Tokens";
import { AttachedPolicies } from "./Attachments";
import { UsersOfGroup } from "./Members";
import { NameCard } from "./NameCard";

function settingFields(group?: UserGroup): FieldSpec[] {
  return [
    { name: "description", label: t("Description"), initial: group?.description, optional: true },
    {
      name: "role",
      label: t("Role"),
      initial: group?.role,
      hint: t("What its users may manage when they log in."),
      options: [
        ["none", t("None")],
        ["viewer", t("Viewer: reads the state")],
        ["operator", t("Operator: storage, drains and quotas")],
        ["administrator", t("Administrator: everything")],
      ],
    },
    {
      name: "gid",
      label: "GID",
      initial: group?.gid?.toString(),
      optional: true,
      hint: t("Its number in files and their ACLs. Files keep the old number after a change."),
    },
  ];
}

const settingsOf = (values: Values): object => ({
  description: values.text("description"),
  role: values.text("role"),
  gid: values.count("gid"),
});

function createGroup(): void {
  ask({
    title: t("Create group"),
    fields: [
      { name: "name", label: t("Name") },
      ...settingFields(),
      {
        name: "provider",
        label: t("Identity provider"),
        optional: true,
        suggest: { path: "/v1/oidc-providers", member: "providers" },
        hint: t("An OpenID Connect provider that decides who is in this group."),
      },
      { name: "outside_group", label: t("Group at the provider"), shown: (values) => values.text("provider") !== "" },
    ],
    submit: t("Create"),
    run: async (values) => {
      const { name } = await post<UserGroup>("/v1/groups", {
        name: values.text("name"),
        ...settingsOf(values),
        provider: values.optional("provider"),
        outside_group: values.optional("outside_group"),
      });
      return { done: t("Created {name}", { name }), after: () => navigate("groups", name) };
    },
  });
}

function editGroup(group: UserGroup): void {
  ask({
    title: t("Edit {name}", { name: group.name }),
    fields: settingFields(group),
    requires: unchangedAt(url`/v1/groups/${group.name}`, group, "description", "role", "gid"),
    submit: t("Save"),
    run: async (values) => {
      await postEdits(url`/v1/groups/${group.name}/update`, values, settingsOf);
      return { done: t("Saved") };
    },
  });
}

function deleteGroup({ name }: UserGroup): void {
  ask({
    title: t("Delete group {name}?", { name }),
    consequences: [t("Its users are kept, but lose its role, policies and shares.")],
    confirmWith: name,
    submit: t("Delete"),
    run: async () => ({
      done: t("Deleted {name}", { name }),
      warnings: warningsOf(await remove(url`/v1/groups/${name}`)),
      after: () => redirect("groups"),
    }),
  });
}

export function Groups(): ReactNode {
  return (
    <Page
      title={t("Groups")}
      about={t("A group gives its users policies, SMB shares and a role in this console.")}
      actions={<Action label={t("Create group")} icon={Plus} kind="primary" needs="administer" run={createGroup} />}
    >
      <div className="card">
        <PagedTable<UserGroup>
          {...GROUPS}
          searchable
          rowKey={(group) => group.name}
          empty={t("There are no groups yet.")}
          columns={[
            { title: t("Name"), kind: "name", cell: ({ name }) => <a href={href("groups", name)}>{name}</a> },
            { title: t("Description"), kind: "name", cell: (group) => group.description || NONE },
            { title: t("Role"), cell: (group) => roleName(group.role) },
            { title: t("Named policies"), kind: "number", cell: (group) => formatNumber(group.policies.length) },
          ]}
        />
      </div>
    </Page>
  );
}

export function GroupPage({ name }: { name: string }): ReactNode {
  // The response names all its users.
  const query = useApi<UserGroup>(url`/v1/groups/${name}`, { everyMs: 60_000 });
  const shown = query.data;
  const buttons = shown && (
    <>
      <Action label={t("Edit")} needs="administer" run={() => editGroup(shown)} />
      <Action label={t("Delete")} kind="danger" needs="administer" run={() => deleteGroup(shown)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("groups"), label: t("Groups") }} actions={buttons}>
      <Loaded query={query}>
        {(group) => (
          <>
            <Facts
              facts={[
                [t("Description"), group.description],
                [t("Role"), roleName(group.role)],
                [t("Identity provider"), group.provider],
                [t("Group at the provider"), group.outside_group],
                ["GID", group.gid],
                ["SID", group.sid],
                [t("Created"), formatUnixNs(group.created_unix_ns)],
              ]}
            />
            <div className="columns">
              <AttachedPolicies kind="group" name={name} names={group.policies} />
              <NameCard title={t("SMB shares")} section="shares" names={group.shares} />
            </div>
            <UsersOfGroup group={group} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
