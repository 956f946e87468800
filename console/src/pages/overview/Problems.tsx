import { CircleAlert, Lightbulb, TriangleAlert } from "lucide-react";
import type { ReactNode } from "react";
import type { ClusterStatus, Health } from "../../api/types";
import { t } from "../../i18n";
import { formatDuration } from "../../text/format";
import { Sentence } from "../../ui/Code";
import { Card } from "../../ui/Page";

export interface Problem {
  tone: "bad" | "warning" | "neutral";
  what: string;
  sinceSeconds?: number;
  danger?: string;
  cure?: string;
}

/** A node that is down is the likely cause of the others. */
export function causesFirst({ problems }: Health): Health["problems"] {
  return problems.toSorted((a, b) => Number(b.code === "node_down") - Number(a.code === "node_down"));
}

/** The cluster's problems, then those that only a node knows, then advice. */
export function problemsOf(health: Health, status: ClusterStatus | undefined): Problem[] {
  const problems: Problem[] = causesFirst(health).map(({ what, since_seconds, danger, cure }) => ({
    tone: health.healthy ? "warning" : "bad",
    what,
    sinceSeconds: since_seconds,
    danger,
    cure,
  }));
  for (const node of status?.nodes ?? []) {
    const named = (text: string): string => (health.cluster ? `${t("Node")} ${node.node_name}: ${text}` : text);
    // A node's status repeats the cluster's problems with this ending.
    for (const text of node.problems.filter((one) => !one.endsWith("; see cairn health"))) {
      problems.push({ tone: "bad", what: named(text) });
    }
    for (const text of node.warnings) problems.push({ tone: "warning", what: named(text) });
  }
  for (const what of health.advice) problems.push({ tone: "neutral", what });
  if (!health.cluster && health.advice.length === 0 && health.pools.every((pool) => pool.tolerance.failures === 0)) {
    problems.push({
      tone: "neutral",
      what: t("All data has one copy. To survive a failed disk, add devices or nodes on the page Nodes."),
    });
  }
  return problems;
}

const ICONS = { bad: CircleAlert, warning: TriangleAlert, neutral: Lightbulb };

function Item({ problem }: { problem: Problem }): ReactNode {
  const Icon = ICONS[problem.tone];
  return (
    <div className={`problem ${problem.tone}`}>
      <Icon size={17} aria-hidden />
      <p>
        {problem.cure ? (
          <b>
            <Sentence>{problem.what}</Sentence>
          </b>
        ) : (
          <Sentence>{problem.what}</Sentence>
        )}
        {Boolean(problem.sinceSeconds) && (
          <span className="muted"> · {t("for {time}", { time: formatDuration(problem.sinceSeconds ?? 0) })}</span>
        )}
      </p>
      {problem.cure && (
        <dl>
          <dt>{t("Risk")}</dt>
          <dd>
            <Sentence>{problem.danger ?? ""}</Sentence>
          </dd>
          <dt>{t("What to do")}</dt>
          <dd>
            <Sentence>{problem.cure}</Sentence>
          </dd>
        </dl>
      )}
    </div>
  );
}

export function Problems({ problems }: { problems: Problem[] }): ReactNode {
  if (problems.length === 0) return null;
  return (
    <Card title={problems.every((problem) => problem.tone === "neutral") ? t("Advice") : t("Problems")}>
      {problems.map((problem, at) => (
        <Item key={at} problem={problem} />
      ))}
    </Card>
  );
}
