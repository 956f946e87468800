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
import { BucketTable } from "../buckets/Buckets";
import { createKey, KeyTable } from "./Keys";
import { Policy } from "./Policy";
import { askForQuota } from "./quota";
import { limitedField, UserState } from "./Users";

const pathOf = (name: string): string => url`/v1/users/${name}`;

function editUser(user: User): void {
  ask({
    title: t("Edit {name}", { name: user.user }),
    fields: [
      { name: "display_name", label: t("Display name"), initial: user.display_name, optional: true },
      { name: "email", label: t("Email address"), initial: user.email, optional: true },
      limitedField(user.limited),
      {
        name: "disabled",
        kind: "checkbox",
        label: t("Disabled"),
        initial: user.disabled,
        hint: t("All keys and the SMB password stop working. Data is kept."),
      },
    ],
    submit: t("Save"),
    run: async (values) => {
      const changed = await post(`${pathOf(user.user)}/update`, {
        display_name: values.text("display_name"),
        email: values.text("email"),
        limited: values.flag("limited"),
        disabled: values.flag("disabled"),
      });
      return { done: t("Saved"), warnings: warningsOf(changed) };
    },
  });
}

export function setPassword(name: string): void {
  ask({
    title: t("Set the SMB password of {name}", { name }),
    fields: [
      { name: "password", label: t("Password"), kind: "password" },
      { name: "again", label: t("Repeat it"), kind: "password" },
    ],
    submit: t("Save"),
    run: async (values) => {
      if (values.exact("password") !== values.exact("again")) throw new Error(t("The two passwords differ."));
      await post(`${pathOf(name)}/password`, { password: values.exact("password") });
      return { done: t("Saved") };
    },
  });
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

const EXAMPLE = {
  Effect: "Allow",
  Action: ["s3:ListBucket", "s3:GetObject", "s3:GetObjectVersion"],
  Resource: ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"],
};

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
          [t("SMB password"), user.smb?.has_password ? t("Set") : t("None")],
          [t("Created"), user.created_unix_ns > 0 && formatUnixNs(user.created_unix_ns)],
        ]}
      />
      <Card
        title={t("Access keys")}
        actions={<Action label={t("Create key")} icon={Plus} needs="administer" run={() => createKey(user.user)} />}
      >
        <KeyTable user={user.user} />
      </Card>
      <Card title={t("Buckets")}>
        <BucketTable user={user.user} />
      </Card>
      {!user.administrator && <Policy path={pathOf(user.user)} exists={user.has_policy} example={EXAMPLE} />}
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
      <Action label={t("Set SMB password")} needs="administer" run={() => setPassword(name)} />
      <Action label={t("Delete")} kind="danger" needs="administer" run={() => deleteUser(user)} />
    </>
  );
  return (
    <Page title={name} back={{ href: href("users"), label: t("Users") }} actions={buttons}>
      <Loaded query={query}>{(found) => <Details user={found} />}</Loaded>
    </Page>
  );
}
