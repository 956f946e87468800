// A pool's rule in words, and the choice of a pool in forms.
import { get } from "../../api/client";
import type { Pool } from "../../api/types";
import { t } from "../../i18n";
import type { FieldSpec } from "../../ui/Field";

export function domainName(domain: Pool["failure_domain"]): string {
  return { device: t("Device"), node: t("Node"), rack: t("Rack"), zone: t("Zone") }[domain];
}

export function protectionText({ erasure, replicas }: Pool): string {
  return erasure
    ? t("Erasure code {data}+{parity}", { data: erasure.data, parity: erasure.parity })
    : t("{count} copy|{count} replicas", { count: replicas });
}

export function toleranceText({ tolerance: { failures: count, domain } }: Pool): string {
  if (count === 0) return t("Survives no failure");
  return {
    device: t("Survives {count} failed device|Survives {count} failed devices", { count }),
    node: t("Survives {count} failed node|Survives {count} failed nodes", { count }),
    rack: t("Survives {count} failed rack|Survives {count} failed racks", { count }),
    zone: t("Survives {count} failed zone|Survives {count} failed zones", { count }),
  }[domain];
}

/** Only buckets can be in an erasure-coded pool. */
export async function poolField(of: "bucket" | "other", initial?: string): Promise<FieldSpec> {
  const { pools } = await get<{ pools: Pool[] }>("/v1/pools");
  const usable = pools.filter((pool) => of === "bucket" || !pool.erasure);
  return {
    name: "pool",
    label: t("Pool"),
    initial: initial ?? usable.find((pool) => of === "bucket" && pool.default_for_buckets)?.name,
    options: usable.map((pool) => [pool.name, `${pool.name} (${protectionText(pool)})`]),
  };
}
