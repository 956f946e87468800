import { Plus } from "lucide-react";
import { type ReactNode, useState } from "react";
import { href } from "../../../app/route";
import { t } from "../../../i18n";
import { Action } from "../../../ui/Action";
import { Card } from "../../../ui/Page";
import { LongTable, PAGE_ROWS, SearchField } from "../../../ui/Table";

interface Props {
  title: string;
  /** Where the names have their pages. */
  section: string;
  names?: string[];
  add?: { label: string; run: () => void };
  remove?: { label: string; run: (name: string) => void };
}

/** The users, groups, policies or shares that belong to the subject of a page. */
export function NameCard({ title, section, names = [], add, remove }: Props): ReactNode {
  const [typed, setTyped] = useState("");
  const text = typed.trim();
  return (
    <Card title={title} actions={add && <Action {...add} icon={Plus} needs="administer" />}>
      {(typed || names.length > PAGE_ROWS) && (
        <div className="toolbar">
          <SearchField label={t("Search by name")} value={typed} onChange={setTyped} />
        </div>
      )}
      <LongTable
        key={text}
        rows={names.filter((name) => name.includes(text))}
        rowKey={(name) => name}
        empty={text ? t("Nothing matches “{text}”.", { text }) : t("None")}
        columns={[
          { title: t("Name"), kind: "name", cell: (name) => <a href={href(section, name)}>{name}</a> },
          {
            title: t("Actions"),
            kind: "actions",
            cell: (name) =>
              remove && (
                <Action
                  label={remove.label}
                  of={name}
                  kind="quiet danger"
                  needs="administer"
                  run={() => remove.run(name)}
                />
              ),
          },
        ]}
      />
    </Card>
  );
}
