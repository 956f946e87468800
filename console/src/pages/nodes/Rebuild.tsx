import type { ReactNode } from "react";
import type { Health } from "../../api/types";
import { t } from "../../i18n";
import { formatBytes, formatDuration, formatRate } from "../../text/format";
import { Action } from "../../ui/Action";
import { Card } from "../../ui/Page";
import { Meter } from "../../ui/Status";
import { limitRebuild } from "./actions";

/** Nothing while no data is being copied. */
export function Rebuild({ health }: { health: Health }): ReactNode {
  const {
    left_bytes: left,
    copied_bytes: copied = 0,
    eta_seconds: eta,
    bytes_per_second_limit: limit,
  } = health.rebuild;
  if (health.groups.copying === 0) return null;
  const facts = [
    t("{count} group to go|{count} groups to go", { count: health.groups.copying }),
    t("{size} copied", { size: formatBytes(copied) }),
    t("at most {size} left", { size: formatBytes(left) }),
    eta > 0 && t("done in about {time}", { time: formatDuration(eta) }),
    limit > 0 && t("limited to {rate}", { rate: formatRate(limit) }),
  ];
  const title = health.groups.degraded > 0 ? t("Rebuilding redundancy") : t("Moving data");
  return (
    <Card
      title={title}
      actions={<Action label={t("Limit the rate")} needs="operate" run={() => limitRebuild(limit)} />}
    >
      <Meter label={title} share={copied / (copied + left)} isProgress />
      <p className="muted">{facts.filter(Boolean).join(" · ")}</p>
    </Card>
  );
}
