import { post, remove, url } from "../../api/client";
import type { BucketDetails } from "../../api/types";
import { navigate, redirect } from "../../app/route";
import { t } from "../../i18n";
import { ask, reserveDialog, warningsOf } from "../../ui/Dialog";
import { unchangedAt } from "../../ui/unchanged";
import { USERS } from "../access/Users";
import { poolField } from "../pools/rules";

export const pathOf = (name: string): string => url`/v1/buckets/${name}`;

export async function createBucket(): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Create bucket"),
    fields: [
      { name: "name", label: t("Name"), hint: t("3 to 63 lower-case letters, digits, dots and hyphens.") },
      { name: "user", label: t("Owner"), initial: "admin", suggest: USERS },
      await poolField("bucket"),
    ],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name");
      await post("/v1/buckets", { name, user: values.text("user"), pool: values.text("pool") });
      return { done: t("Created {name}", { name }), after: () => navigate("buckets", name) };
    },
  });
}

export function setVersioning({ name, versioning }: BucketDetails): void {
  const isOn = versioning === "enabled";
  ask({
    title: isOn ? t("Suspend versioning?") : t("Turn versioning on?"),
    about: isOn
      ? t("Existing versions are kept. What is written from now on can be overwritten and deleted for good.")
      : t("Overwritten and deleted objects are kept as earlier versions, and take space until you delete those."),
    submit: isOn ? t("Suspend") : t("Turn on"),
    run: async () => {
      await post(`${pathOf(name)}/versioning`, { versioning: isOn ? "suspended" : "enabled" });
      return { done: t("Saved") };
    },
  });
}

export function changeOwner(bucket: BucketDetails): void {
  ask({
    title: t("Change owner"),
    about: t("The bucket's policy and the ACLs of its objects stay as they are."),
    fields: [{ name: "user", label: t("Owner"), initial: bucket.user, suggest: USERS }],
    requires: unchangedAt(pathOf(bucket.name), bucket, "user"),
    submit: t("Save"),
    run: async (values) => {
      await post(`${pathOf(bucket.name)}/owner`, { user: values.text("user") });
      return { done: t("Saved") };
    },
  });
}

export async function changePool(bucket: BucketDetails): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Change pool"),
    about: t("The objects move in the background, and stay available."),
    fields: [await poolField("bucket", bucket.pool)],
    submit: t("Move"),
    run: async (values) => ({
      done: t("Moving to pool {name}", { name: values.text("pool") }),
      warnings: warningsOf(await post(`${pathOf(bucket.name)}/convert`, { pool: values.text("pool") })),
    }),
  });
}

export function deleteBucket({ name }: BucketDetails): void {
  ask({
    title: t("Delete bucket {name}?", { name }),
    consequences: [
      t("Its policy and settings are deleted, and anybody can take its name. This is refused unless it is empty."),
    ],
    submit: t("Delete"),
    run: async () => {
      await remove(pathOf(name));
      return { done: t("Deleted {name}", { name }), after: () => redirect("buckets") };
    },
  });
}
