import type { ReactNode } from "react";
import { post, remove } from "../../api/client";
import { useApi } from "../../api/queries";
import { t } from "../../i18n";
import { Action } from "../../ui/Action";
import { Code } from "../../ui/Code";
import { ask, warningsOf } from "../../ui/Dialog";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/Status";
import { policyField, policyText, policyWith } from "./fields";

interface Props {
  /** Of the user or the bucket. */
  path: string;
  exists: boolean;
  /** The statement with which a new policy begins. */
  example: object;
}

/** The node refuses the change unless its policy is still `replaces`, where empty stands for none. */
export function editPolicy(path: string, text: string, replaces: string): void {
  ask({
    title: t("Edit policy"),
    fields: [policyField(text)],
    submit: t("Save"),
    run: async (values) => ({
      done: t("Saved"),
      warnings: warningsOf(await post(path, { policy: policyText(values), replaces })),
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
  const buttons = (
    <>
      {text && (
        <Action
          label={exists ? t("Edit policy") : t("Add policy")}
          needs="administer"
          run={() => editPolicy(`${path}/policy`, text, exists ? text : "")}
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
