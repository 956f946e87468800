// Small signs of state. None relies on colour alone.
import { CircleAlert, Info, TriangleAlert } from "lucide-react";
import type { ReactNode } from "react";
import { ApiError, messageOf } from "../api/client";
import type { Query } from "../api/queries";
import type { SilentNode } from "../api/types";
import { t } from "../i18n";
import { Action } from "./Action";

export type Tone = "good" | "warning" | "bad" | "neutral";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ReactNode }): ReactNode {
  return <span className={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone = "neutral", children }: { tone?: Tone; children: ReactNode }): ReactNode {
  const Icon = tone === "bad" ? CircleAlert : tone === "warning" ? TriangleAlert : Info;
  return (
    <div className={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon size={17} aria-hidden />
      <div>{children}</div>
    </div>
  );
}

interface MeterProps {
  label: string;
  /** From 0 to 1. */
  share: number;
  /** Progress is not worse for being nearly complete. */
  isProgress?: boolean;
}

export function Meter({ label, share, isProgress }: MeterProps): ReactNode {
  const percent = Math.round(Math.min(Math.max(share || 0, 0), 1) * 100);
  const tone = isProgress || percent < 80 ? "" : percent < 95 ? "warning" : "bad";
  return (
    <div
      className={`meter ${tone}`}
      role={isProgress ? "progressbar" : "meter"}
      aria-label={label}
      aria-valuenow={percent}
    >
      <div style={{ width: `${percent}%` }} />
    </div>
  );
}

export function Empty({ children }: { children: ReactNode }): ReactNode {
  return <p className="empty">{children}</p>;
}

/** What a query has read, and its error. Data that is shown beside an error is marked as old. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ReactNode }): ReactNode {
  return (
    <>
      {query.error && (
        <Notice tone="bad">
          {query.error instanceof ApiError && query.error.status >= 503 && (
            <b>{t("The cluster can't serve this now.")} </b>
          )}
          {messageOf(query.error)} {query.data !== undefined && t("What you see may be out of date.")}{" "}
          <Action label={t("Try again")} kind="quiet" run={query.refetch} />
        </Notice>
      )}
      {query.data !== undefined ? children(query.data) : !query.error && <p className="empty late">{t("Loading…")}</p>}
    </>
  );
}

export function SilentNodes({ nodes }: { nodes: SilentNode[] }): ReactNode {
  if (nodes.length === 0) return null;
  const names = nodes.map((node) => node.node_name).join(", ");
  return <Notice tone="warning">{t("These figures lack nodes that have not responded: {names}.", { names })}</Notice>;
}
