// Fields that several forms about access have.
import { t } from "../../i18n";
import type { FieldSpec, Values } from "../../ui/Field";

export const GROUPS = { path: "/v1/groups", member: "groups" };
export const POLICIES = { path: "/v1/policies", member: "policies" };

export function validityField(): FieldSpec {
  return { name: "days", label: t("Valid for days"), optional: true, hint: t("Otherwise it never expires.") };
}

export function validSeconds(values: Values): number | undefined {
  if (!values.text("days")) return undefined;
  const days = values.count("days");
  if (days < 1 || days > 3650) throw new Error(t("A key can be valid for 1 to 3,650 days."));
  return days * 86_400;
}

export function passwordFields(label: string): FieldSpec[] {
  return [
    { name: "password", label, kind: "password" },
    { name: "again", label: t("Repeat it"), kind: "password" },
  ];
}

export function newPassword(values: Values): string {
  if (values.exact("password") !== values.exact("again")) throw new Error(t("The two passwords differ."));
  return values.exact("password");
}

export const READ_A_BUCKET = {
  Effect: "Allow",
  Action: ["s3:ListBucket", "s3:GetObject", "s3:GetObjectVersion"],
  Resource: ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"],
};

export function policyWith(statement: object): string {
  return JSON.stringify({ Version: "2012-10-17", Statement: [statement] }, null, 2);
}

export function policyField(initial?: string): FieldSpec {
  return { name: "policy", kind: "document", label: t("Policy, in the language of AWS IAM"), initial };
}

export function policyText(values: Values): string {
  const policy = values.exact("policy");
  if (/:::BUCKET["/]/.test(policy)) throw new Error(t("Replace BUCKET with the name of a bucket."));
  return policy;
}
