// Who has which named policy, as the pages of a policy, a user and a group show it.
import type { ReactNode } from "react";
import { post, url } from "../../../api/client";
import { t } from "../../../i18n";
import { ask, type Outcome, warningsOf } from "../../../ui/Dialog";
import { GROUPS, POLICIES } from "../fields";
import { USERS } from "../Users";
import { NameCard } from "./NameCard";

type Kind = "user" | "group";

async function change(step: "attach" | "detach", policy: string, kind: Kind, name: string): Promise<Outcome> {
  return { done: t("Saved"), warnings: warningsOf(await post(url`/v1/policies/${policy}/${step}`, { [kind]: name })) };
}

function detach(policy: string, kind: Kind, name: string): void {
  ask({
    title: t("Detach {policy} from {name}?", { policy, name }),
    consequences: [t("What it allows and what it denies both end at once.")],
    submit: t("Detach policy"),
    run: () => change("detach", policy, kind, name),
  });
}

export function AttachedPolicies({ kind, name, names }: { kind: Kind; name: string; names?: string[] }): ReactNode {
  const label = t("Attach policy");
  const run = (): void =>
    ask({
      title: label,
      fields: [{ name: "policy", label: t("Policy"), suggest: POLICIES }],
      submit: label,
      run: (values) => change("attach", values.text("policy"), kind, name),
    });
  return (
    <NameCard
      title={t("Named policies")}
      section="policies"
      names={names}
      add={{ label, run }}
      remove={{ label: t("Detach policy"), run: (policy) => detach(policy, kind, name) }}
    />
  );
}

export function Holders({ policy, kind, names }: { policy: string; kind: Kind; names?: string[] }): ReactNode {
  const isUser = kind === "user";
  const label = isUser ? t("Attach to user") : t("Attach to group");
  const run = (): void =>
    ask({
      title: label,
      fields: [{ name: "name", label: isUser ? t("User") : t("Group"), suggest: isUser ? USERS : GROUPS }],
      submit: t("Attach policy"),
      run: (values) => change("attach", policy, kind, values.text("name")),
    });
  return (
    <NameCard
      title={isUser ? t("Users") : t("Groups")}
      section={`${kind}s`}
      names={names}
      add={{ label, run }}
      remove={{ label: t("Detach policy"), run: (name) => detach(policy, kind, name) }}
    />
  );
}
