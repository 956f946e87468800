import { Download } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../api/client";
import type { Remote } from "../../api/types";
import { redirect } from "../../app/route";
import { t } from "../../i18n";
import { exactBytes } from "../../text/format";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { ask } from "../../ui/Dialog";
import { saveFile } from "../../ui/download";
import type { FieldSpec, Values } from "../../ui/Field";
import { Facts } from "../../ui/Page";
import { Notice } from "../../ui/Status";
import { postEdits, unchangedAt } from "../../ui/unchanged";

export const remotePath = (name: string): string => url`/v1/remotes/${name}`;

function NewKey({ text }: { text: string }): ReactNode {
  const save = (): void =>
    saveFile(
      `cairn-backup-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.key`,
      `${text}\n`,
      "application/octet-stream",
    );
  return (
    <>
      <Notice tone="warning">
        {t("If this cluster is lost, nobody can read its backups without this key. It is shown only now.")}
      </Notice>
      <Code label={t("Backup key")}>{text}</Code>
      <Action label={t("Download key")} icon={Download} run={save} />
    </>
  );
}

function connectionFields(old?: Remote): FieldSpec[] {
  const hint = old && t("Leave it empty to keep the current one.");
  const more = { optional: true, shown: (values: Values) => values.flag("more") };
  return [
    { name: "url", label: t("Bucket URL"), initial: old?.url, placeholder: "https://s3.example.org/bucket/prefix" },
    { name: "access_key", label: t("Access key"), initial: old?.access_key },
    { name: "secret_key", label: t("Secret key"), kind: "password", optional: Boolean(old), hint },
    {
      name: "rate",
      label: t("Rate limit per second"),
      optional: true,
      placeholder: "50MiB",
      initial: exactBytes(old?.rate_limit_bytes_per_second ?? 0),
    },
    { name: "more", label: t("Set a region, proxy or CA certificate"), kind: "checkbox" },
    { ...more, name: "region", label: t("Region"), initial: old?.region ?? "", hint },
    { ...more, name: "proxy", label: t("Proxy URL"), hint },
    { ...more, name: "ca_certificate", label: t("CA certificate (PEM)"), kind: "document", hint },
  ];
}

function connectionOf(values: Values): object {
  const texts = ["url", "access_key", "secret_key", "region", "proxy", "ca_certificate"];
  return {
    ...Object.fromEntries(texts.map((name) => [name, values.optional(name)])),
    rate_limit_bytes_per_second: values.size("rate"),
  };
}

export function addRemote(): void {
  // The user saves the key before the request, which binds the bucket to it even if the response is lost.
  const key = Array.from(crypto.getRandomValues(new Uint8Array(32)), (byte) => byte.toString(16).padStart(2, "0")).join(
    "",
  );
  ask({
    title: t("Add remote"),
    about: t("A remote is an existing bucket on an S3 server at another site."),
    fields: [
      { name: "name", label: t("Name") },
      ...connectionFields(),
      {
        name: "purpose",
        label: t("Used for"),
        options: [
          ["new", t("New backups")],
          ["existing", t("Existing backups")],
          ["replication", t("Bucket replication")],
        ],
      },
      {
        name: "saved",
        label: t("I have saved the key outside this cluster"),
        kind: "consent",
        before: <NewKey text={key} />,
        shown: (values) => values.text("purpose") === "new",
      },
      {
        name: "key",
        label: t("Backup key"),
        kind: "password",
        hint: t("The 64 hexadecimal digits in the key file."),
        shown: (values) => values.text("purpose") === "existing",
      },
    ],
    submit: t("Add"),
    run: async (values) => {
      const name = values.text("name");
      // A mistyped URL of existing backups must not become an empty repository.
      const repository = { new: { key }, existing: { key: values.text("key"), create: false } }[values.text("purpose")];
      await post("/v1/remotes", { name, ...connectionOf(values), ...repository });
      return { done: t("Created {name}", { name }) };
    },
  });
}

export function editRemote(remote: Remote): void {
  ask({
    title: t("Edit {name}", { name: remote.name }),
    fields: connectionFields(remote),
    requires: unchangedAt(
      remotePath(remote.name),
      remote,
      "url",
      "access_key",
      "region",
      "rate_limit_bytes_per_second",
    ),
    submit: t("Save"),
    run: async (values) => {
      await postEdits(`${remotePath(remote.name)}/update`, values, connectionOf);
      return { done: t("Saved") };
    },
  });
}

export function checkRemote({ name }: Remote): void {
  ask({
    title: t("Test connection"),
    about: t("The node contacts the remote with the stored credentials, and changes nothing there."),
    submit: t("Start"),
    run: async () => {
      const { versioning, object_lock_days: count } = await post<{ versioning: boolean; object_lock_days: number }>(
        `${remotePath(name)}/check`,
      );
      const off = t("Off, or not readable");
      return {
        done: t("{name} is reachable", { name }),
        details: (
          <Facts
            facts={[
              [t("Versioning"), versioning ? t("On") : off],
              [t("Object lock"), count ? t("{count} day|{count} days", { count }) : off],
            ]}
          />
        ),
      };
    },
  });
}

export function removeRemote({ name, has_key }: Remote): void {
  ask({
    title: t("Remove remote {name}?", { name }),
    consequences: [
      t("The cluster forgets its credentials. Nothing is deleted at the remote."),
      has_key && t("The cluster also forgets the backup key. Without your saved copy, these backups are lost."),
    ],
    confirmWith: has_key ? name : undefined,
    submit: t("Remove"),
    run: async () => {
      await remove(remotePath(name));
      return { done: t("Removed {name}", { name }), after: () => redirect("backups") };
    },
  });
}
