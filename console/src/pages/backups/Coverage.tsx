// What has an off-site copy, and how old it is.
import { type ReactNode, useState } from "react";
import { messageOf } from "../../api/client";
import { useApi } from "../../api/queries";
import type { ProtectedSource, Protection } from "../../api/types";
import { href } from "../../app/route";
import { t, type Text } from "../../i18n";
import { formatAge, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Sentence } from "../../ui/Code";
import { Card } from "../../ui/Page";
import { Badge, Loaded, type Tone } from "../../ui/Status";
import { type Column, LongTable, SearchField } from "../../ui/Table";
import { backUp } from "./jobActions";
import { kindName, sourceName } from "./names";

function Summary({ summary }: Protection): ReactNode {
  const { total, unprotected, overdue, damaged, newest_copy_unix_ns: newest, oldest_copy_unix_ns: oldest } = summary;
  if (total === 0) return <p className="muted">{t("There is no data to copy yet.")}</p>;
  return (
    <>
      <p>
        {damaged > 0 && <Badge tone="bad">{t("{count} damaged", { count: damaged })}</Badge>}
        {overdue > 0 && <Badge tone="warning">{t("{count} overdue", { count: overdue })}</Badge>}
        {unprotected > 0 && (
          <Badge tone="warning">{t("{count} of {total} without a complete copy", { count: unprotected, total })}</Badge>
        )}
        {damaged + overdue + unprotected === 0 && <Badge tone="good">{t("Everything has a copy")}</Badge>}
      </p>
      {newest !== null && (
        <p className="muted">
          {t("Most recently copied: {newest}. Least recently: {oldest}.", {
            newest: formatAge(newest),
            oldest: formatAge(oldest),
          })}
        </p>
      )}
    </>
  );
}

export function OffSiteCard(): ReactNode {
  const { data, error } = useApi<Protection>("/v1/protection?summary=true", { everyMs: 30_000 });
  return (
    <Card title={t("Off-site copies")} actions={<a href={href("backups", "coverage")}>{t("See what is covered")}</a>}>
      {error ? (
        <p className="muted">
          {t("Unknown")}: {messageOf(error)}
        </p>
      ) : data ? (
        <Summary summary={data.summary} />
      ) : (
        <p className="muted">{t("Loading…")}</p>
      )}
    </Card>
  );
}

// The worst state comes first.
const STATES: Record<ProtectedSource["state"], [Tone, Text]> = {
  damaged: ["bad", "Damaged"],
  failing: ["bad", "Backups fail"],
  overdue: ["warning", "Overdue"],
  none: ["warning", "No copy"],
  local: ["warning", "Copy in this cluster"],
  partial: ["warning", "Incomplete"],
  ok: ["good", "Has a copy"],
};
const ORDER = Object.keys(STATES);

function SourceState({ source }: { source: ProtectedSource }): ReactNode {
  const [tone, label] = STATES[source.state];
  return (
    <div>
      <Badge tone={tone}>{t(label)}</Badge>
      {source.last_error && (
        <p>
          <Sentence>{source.last_error}</Sentence>
        </p>
      )}
    </div>
  );
}

function SourceLink({ source }: { source: ProtectedSource }): ReactNode {
  const { kind, name, remote, backup } = source;
  if (kind === "bucket") return <a href={href("buckets", name)}>{name}</a>;
  return remote && backup ? (
    <a href={href("backups", "remotes", remote, backup)}>{sourceName(source)}</a>
  ) : (
    sourceName(source)
  );
}

export function Coverage(): ReactNode {
  // The response lists every source, so it is read rarely.
  const query = useApi<Protection>("/v1/protection", { everyMs: 60_000 });
  const [text, setText] = useState("");
  const columns: Column<ProtectedSource>[] = [
    { title: t("Name"), kind: "name", cell: (row) => <SourceLink source={row} /> },
    { title: t("Type"), cell: (row) => kindName(row.kind) },
    { title: t("State"), kind: "name", cell: (row) => <SourceState source={row} /> },
    { title: t("Newest copy"), cell: (row) => formatAge(row.copy_unix_ns) },
    { title: t("Verified"), cell: (row) => formatAge(row.verified_unix_ns) },
    { title: t("Remote"), cell: (row) => row.remote ?? NONE },
    { title: t("Schedules"), cell: (row) => row.schedules.join(", ") || NONE },
    {
      title: t("Actions"),
      kind: "actions",
      cell: (row) =>
        row.kind !== "bucket" && (
          <Action label={t("Back up")} of={sourceName(row)} kind="quiet" needs="operate" run={() => backUp(row)} />
        ),
    },
  ];
  return (
    <Card title={t("Coverage")}>
      <SearchField label={t("Search by name")} value={text} onChange={setText} />
      <Loaded query={query}>
        {({ sources = [] }) => (
          <LongTable
            key={text}
            columns={columns}
            rows={sources
              .filter((row) => sourceName(row).includes(text.trim()))
              .sort((a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state))}
            rowKey={(row) => `${row.kind}/${row.name}/${row.remote}`}
            empty={text ? t("Nothing matches “{text}”.", { text }) : t("There is no data to copy yet.")}
          />
        )}
      </Loaded>
    </Card>
  );
}
