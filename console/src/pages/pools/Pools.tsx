import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { post, remove, url } from "../../api/client";
import { useHealth } from "../../api/queries";
import type { Health, Pool } from "../../api/types";
import { t } from "../../i18n";
import { formatBytes, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { ask, warningsOf } from "../../ui/Dialog";
import type { FieldSpec, Values } from "../../ui/Field";
import { Page } from "../../ui/Page";
import { Badge, Meter } from "../../ui/Status";
import { Table } from "../../ui/Table";
import { postEdits, unchangedAt } from "../../ui/unchanged";
import { domainName, protectionText, toleranceText } from "./rules";

const DOMAINS = ["device", "node", "rack", "zone"] as const;

function ruleFields(domain: string, pool?: Pool): FieldSpec[] {
  return [
    {
      name: "failure_domain",
      label: t("Failure domain"),
      initial: domain,
      options: DOMAINS.map((one) => [one, domainName(one)]),
      hint: t("Copies and fragments are spread so that one of these can fail as a whole."),
    },
    { name: "class", label: t("Device class"), initial: pool?.class, optional: true },
    {
      name: "default_for_buckets",
      label: t("Use for buckets that S3 clients create"),
      kind: "checkbox",
      initial: pool?.default_for_buckets,
    },
  ];
}

function ruleOf(values: Values, pool?: Pool): object {
  const isDefault = values.flag("default_for_buckets");
  return {
    replicas: values.text("replicas") ? values.count("replicas") : undefined,
    failure_domain: values.text("failure_domain"),
    class: values.text("class"),
    default_for_buckets: isDefault === (pool?.default_for_buckets ?? false) ? undefined : isDefault,
  };
}

function createPool(health: Health): void {
  const isCoded = (values: Values): boolean => values.text("protection") === "erasure";
  ask({
    title: t("Create pool"),
    fields: [
      { name: "name", label: t("Name") },
      {
        name: "protection",
        label: t("Protection"),
        options: [
          ["replicas", t("Replicas, for all kinds of data")],
          ["erasure", t("Erasure code, for objects only")],
        ],
      },
      { name: "replicas", label: t("Replicas"), initial: String(health.replicas), shown: (values) => !isCoded(values) },
      { name: "erasure", label: t("Data and parity fragments"), initial: "4+2", shown: isCoded },
      ...ruleFields(health.cluster ? "node" : "device"),
    ],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name");
      const pool = await post("/v1/pools", { name, erasure: values.optional("erasure"), ...ruleOf(values) });
      return { done: t("Created {name}", { name }), warnings: warningsOf(pool) };
    },
  });
}

function editPool(pool: Pool): void {
  const replicas: FieldSpec = {
    name: "replicas",
    label: t("Replicas"),
    initial: String(pool.replicas),
    hint: t("With fewer, the surplus copies are deleted, and the pool survives fewer failures."),
  };
  ask({
    title: t("Edit {name}", { name: pool.name }),
    about: t("Existing data moves in the background to match the new rule."),
    fields: [...(pool.erasure ? [] : [replicas]), ...ruleFields(pool.failure_domain, pool)],
    requires: unchangedAt(url`/v1/pools/${pool.name}`, pool, "replicas", "failure_domain", "class"),
    submit: t("Save"),
    run: async (values) => {
      const changed = await postEdits(url`/v1/pools/${pool.name}/update`, values, (from) => ruleOf(from, pool));
      return { done: t("Saved"), warnings: warningsOf(changed) };
    },
  });
}

function removePool({ name }: Pool): void {
  ask({
    title: t("Delete pool {name}?", { name }),
    consequences: [t("Only the rule is deleted. This is refused while a volume, bucket or file system uses the pool.")],
    submit: t("Delete"),
    run: async () => {
      await remove(url`/v1/pools/${name}`);
      return { done: t("Deleted {name}", { name }) };
    },
  });
}

function Tolerance({ pool }: { pool: Pool }): ReactNode {
  if (pool.groups.unavailable > 0) return <Badge tone="bad">{t("Some is unavailable")}</Badge>;
  const isWeak = pool.groups.degraded > 0 || pool.tolerance.failures === 0;
  return <Badge tone={isWeak ? "warning" : "good"}>{toleranceText(pool)}</Badge>;
}

export function Pools(): ReactNode {
  const { data: health } = useHealth();
  return (
    <Page
      title={t("Pools")}
      about={t("A pool is a rule for how data is protected. Pools share the devices.")}
      actions={
        health && (
          <Action
            label={t("Create pool")}
            icon={Plus}
            kind="primary"
            needs="administer"
            run={() => createPool(health)}
          />
        )
      }
    >
      <div className="card">
        <Table
          rows={health?.pools ?? []}
          rowKey={(pool) => pool.name}
          empty={t("Loading…")}
          columns={[
            { title: t("Name"), kind: "name", cell: (pool) => <b>{pool.name}</b> },
            { title: t("Protection"), cell: protectionText },
            {
              title: t("Failure domain"),
              cell: (pool) => [domainName(pool.failure_domain), pool.class].filter(Boolean).join(" · "),
            },
            { title: t("State"), cell: (pool) => <Tolerance pool={pool} /> },
            { title: t("Stored"), kind: "number", cell: (pool) => formatBytes(pool.stored_bytes) },
            {
              title: t("Available"),
              cell: (pool) => (
                <>
                  {pool.groups.unavailable > 0 ? NONE : formatBytes(pool.available_bytes)}
                  <Meter label={t("Space used")} share={pool.used_bytes / (pool.total_bytes - pool.reserve_bytes)} />
                </>
              ),
            },
            {
              title: t("Actions"),
              kind: "actions",
              cell: (pool) => (
                <>
                  <Action label={t("Edit")} of={pool.name} kind="quiet" needs="administer" run={() => editPool(pool)} />
                  <Action
                    label={t("Delete")}
                    of={pool.name}
                    kind="quiet danger"
                    needs="administer"
                    disabled={pool.name === "default"}
                    run={() => removePool(pool)}
                  />
                </>
              ),
            },
          ]}
        />
      </div>
    </Page>
  );
}
