import type { ReactNode } from "react";
import { get, post, remove } from "../../api/client";
import { useApi } from "../../api/queries";
import { t } from "../../i18n";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { ask, warningsOf } from "../../ui/Dialog";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/Status";
import { type Precondition, unchanged, unchangedAt } from "../../ui/unchanged";
import { policyField, policyText, policyWith } from "./fields";

interface Props {
  /** Of the user or the bucket. */
  path: string;
  exists: boolean;
  /** The statement with which a new policy begins. */
  example: object;
}

export function editPolicy(path: string, text: string, requires: Precondition): void {
  ask({
    title: t("Edit policy"),
    fields: [policyField(text)],
    requires,
    submit: t("Save"),
    run: async (values) => ({
      done: t("Saved"),
      warnings: warningsOf(await post(path, { policy: policyText(values) })),
    }),
  });
}

function deletePolicy(path: string): void {
  ask({
    title: t("Delete the policy?"),
    consequences: [t("What it allows and what it denies both end at once.")],
    submit: t("Delete"),
    run: async () => ({ done: t("Deleted the policy"), warnings: warningsOf(await remove(`${path}/policy`)) }),
  });
}

export function Policy({ path, exists, example }: Props): ReactNode {
  const query = useApi<{ policy: string }>(exists ? `${path}/policy` : undefined, { everyMs: 30_000 });
  const text = exists ? query.data?.policy : policyWith(example);
  const requires = exists
    ? unchangedAt(`${path}/policy`, { policy: text }, "policy")
    : unchanged(false, async () => (await get<{ has_policy: boolean }>(path)).has_policy);
  const buttons = (
    <>
      {text && (
        <Action
          label={exists ? t("Edit policy") : t("Add policy")}
          needs="administer"
          run={() => editPolicy(`${path}/policy`, text, requires)}
        />
      )}
      {exists && <Action label={t("Delete policy")} kind="danger" needs="administer" run={() => deletePolicy(path)} />}
    </>
  );
  return (
    <Card title={t("Policy")} actions={buttons}>
      {exists ? (
        <Loaded query={query}>{({ policy }) => <Code>{policy}</Code>}</Loaded>
      ) : (
        <Empty>{t("There is no policy.")}</Empty>
      )}
    </Card>
  );
}
