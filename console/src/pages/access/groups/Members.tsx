// Membership, as a group's page and a user's page show it.
import type { ReactNode } from "react";
import { post, url } from "../../../api/client";
import type { UserGroup } from "../../../api/types";
import { t } from "../../../i18n";
import { ask, type Outcome, warningsOf } from "../../../ui/Dialog";
import { GROUPS } from "../fields";
import { USERS } from "../Users";
import { NameCard } from "./NameCard";

async function changeMembers(group: string, change: { add: string[] } | { remove: string[] }): Promise<Outcome> {
  return { done: t("Saved"), warnings: warningsOf(await post(url`/v1/groups/${group}/members`, change)) };
}

function addUsers(group: string): void {
  ask({
    title: t("Add users"),
    fields: [{ name: "users", label: t("Users"), suggest: USERS, hint: t("Separate several names with commas.") }],
    submit: t("Add"),
    run: (values) => changeMembers(group, { add: values.list("users") }),
  });
}

function addToGroup(user: string): void {
  ask({
    title: t("Add to group"),
    fields: [{ name: "group", label: t("Group"), suggest: GROUPS }],
    submit: t("Add"),
    run: (values) => changeMembers(values.text("group"), { add: [user] }),
  });
}

function removeMember(group: string, user: string): void {
  ask({
    title: t("Remove {user} from {group}?", { user, group }),
    consequences: [t("The user loses the group's role, policies and shares.")],
    submit: t("Remove"),
    run: () => changeMembers(group, { remove: [user] }),
  });
}

export function UsersOfGroup({ group }: { group: UserGroup }): ReactNode {
  // The provider decides who is in its groups.
  if (group.provider) return <NameCard title={t("Users")} section="users" names={group.users} />;
  return (
    <NameCard
      title={t("Users")}
      section="users"
      names={group.users}
      add={{ label: t("Add users"), run: () => addUsers(group.name) }}
      remove={{ label: t("Remove"), run: (user) => removeMember(group.name, user) }}
    />
  );
}

export function GroupsOfUser({ user, names }: { user: string; names?: string[] }): ReactNode {
  return (
    <NameCard
      title={t("Groups")}
      section="groups"
      names={names}
      add={{ label: t("Add to group"), run: () => addToGroup(user) }}
      remove={{ label: t("Remove"), run: (group) => removeMember(group, user) }}
    />
  );
}
