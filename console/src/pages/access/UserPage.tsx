import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { User } from "../../api/types";
import { href, redirect } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatNumber, formatUnixNs, formatUse } from "../../text/format";
import { Action } from "../../ui/Action";
import { ask, warningsOf } from "../../ui/Dialog";
import { Card, Facts, Page } from "../../ui/Page";
import { Loaded } from "../../ui/Status";
import { postEdits, unchangedAt } from "../../ui/unchanged";
import { BucketTable } from "../buckets/Buckets";
import { newPassword, passwordFields, READ_A_BUCKET } from "./fields";
import { AttachedPolicies } from "./groups/Attachments";
import { GroupsOfUser } from "./groups/Members";
import { createKey, KeyTable } from "./Keys";
import { Policy } from "./Policy";
import { askForQuota } from "./quota";
import { roleName } from "./Tokens";
import { limitedField, UserState } from "./Users";

const pathOf = (name: string): string => url`/v1/users/${name}`;
const takesPassword = (user: User): boolean => !user.service_account && !user.provider;

function editUser(user: User): void {
  ask({
    title: t("Edit {name}", { name: user.user }),
    fields: [
      { name: "display_name", label: t("Display name"), initial: user.display_name, optional: true },
      { name: "email", label: t("Email address"), initial: user.email, optional: true },
      ...(user.service_account ? [] : [limitedField(user.limited)]),
    ],
    requires: unchangedAt(pathOf(user.user), user, "display_name", "email", "limited"),
    submit: t("Save"),
    run: async (values) => {
      const changed = await postEdits(`${pathOf(user.user)}/update`, values, (from) => ({
        display_name: from.text("display_name"),
        email: from.text("email"),
        limited: from.flag("limited"),
      }));
      return { done: t("Saved"), warnings: warningsOf(changed) };
    },
  });
}

function setDisabled(name: string, disabled: boolean): void {
  ask({
    title: disabled ? t("Disable {name}?", { name }) : t("Enable {name}?", { name }),
    about: disabled ? undefined : t("Their access keys and password work again."),
    consequences: disabled
      ? [t("Their access keys, password and console sessions stop working. Data is kept.")]
      : undefined,
    submit: disabled ? t("Disable") : t("Enable"),
    run: async () => ({ done: t("Saved"), warnings: warningsOf(await post(`${pathOf(name)}/update`, { disabled })) }),
  });
}

export function setPassword(name: string): void {
  ask({
    title: t("Set the password of {name}", { name }),
    about: t("It applies to SMB and to this console."),
    fields: passwordFields(t("Password")),
    submit: t("Save"),
    run: async (values) => {
      await post(`${pathOf(name)}/password`, { password: newPassword(values) });
      return { done: t("Saved") };
    },
  });
}

function passwordState(user: User): string {
  if (user.has_login) return t("Set");
  return user.smb?.has_password ? t("Only for SMB") : t("None");
}

function deleteUser({ user: name, keys = [] }: User): void {
  ask({
    title: t("Delete user {name}?", { name }),
    consequences: [
      t("The user, their password and all grants to them are deleted. This is refused while they own a bucket."),
      keys.length > 0 &&
        t("Their access key stops working.|Their {count} access keys stop working.", { count: keys.length }),
    ],
    confirmWith: name,
    submit: t("Delete"),
    run: async () => ({
      done: t("Deleted {name}", { name }),
      warnings: warningsOf(await remove(pathOf(name))),
      after: () => redirect("users"),
    }),
  });
}

function Details({ user }: { user: User }): ReactNode {
  const { usage, quota } = user;
  return (
    <>
      <Facts
        facts={[
          [t("State"), <UserState user={user} />],
          [t("Display name"), user.display_name],
          [t("Email address"), user.email],
          [t("Space used"), usage && formatUse(usage.version_bytes, quota.bytes, formatBytes)],
          [t("Objects"), usage && formatUse(usage.versions, quota.objects, formatNumber)],
          [t("Password"), takesPassword(user) && passwordState(user)],
          [t("Identity provider"), user.provider],
          [t("Role"), user.role && user.role !== "none" && roleName(user.role)],
          [
            t("Trusted tokens"),
            user.trusts?.map((one) => `${one.provider}: ${one.subject} (${one.audience})`).join(", "),
          ],
          [t("Created"), user.created_unix_ns > 0 && formatUnixNs(user.created_unix_ns)],
        ]}
      />
      <Card
        title={t("Access keys")}
        actions={
          <Action label={t("Create key")} icon={Plus} needs="administer" run={() => createKey({ user: user.user })} />
        }
      >
        <KeyTable user={user.user} />
      </Card>
      {!user.administrator && (
        <div className="columns">
          <GroupsOfUser user={user.user} names={user.groups} />
          <AttachedPolicies kind="user" name={user.user} names={user.policies} />
        </div>
      )}
      <Card title={t("Buckets")}>
        <BucketTable user={user.user} />
      </Card>
      {!user.administrator && <Policy path={pathOf(user.user)} exists={user.has_policy} example={READ_A_BUCKET} />}
    </>
  );
}

export function UserPage({ name }: { name: string }): ReactNode {
  const query = useApi<User>(pathOf(name));
  const user = query.data;
  const buttons = user && !user.administrator && (
    <>
      <Action label={t("Edit")} needs="administer" run={() => editUser(user)} />
      <Action
        label={t("Set quota")}
        needs="operate"
        run={() =>
          askForQuota(pathOf(name), user.quota.bytes, {
            name: "objects",
            label: t("Objects"),
            limit: user.quota.objects,
          })
        }
      />
      {takesPassword(user) && <Action label={t("Set password")} needs="administer" run={() => setPassword(name)} />}
      <Action
        label={user.disabled ? t("Enable") : t("Disable")}
        needs="administer"
        run={() => setDisabled(name, !user.disabled)}
      />
      <Action label={t("Delete")} kind="danger" needs="administer" run={() => deleteUser(user)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("users"), label: t("Users") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details user={found} />}</Loaded>
    </Page>
  );
}
