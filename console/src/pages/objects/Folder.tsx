import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { File as FileIcon, Folder as FolderIcon, FolderPlus, FolderUp, Upload } from "lucide-react";
import { type DragEvent, Fragment, type ReactNode, useEffect, useState } from "react";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatTime } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { Badge, Loaded } from "../../ui/Status";
import { type Column, Pager, SearchField, Table, useCursors, useSettled } from "../../ui/Table";
import { toast } from "../../ui/Toasts";
import { createFolder, deleteEntry, removeMarker } from "./actions";
import { deleteFolder } from "./deleteMany";
import { download, share } from "./links";
import { type Entry, idOf, list, type Listing } from "./listing";
import { restoreDeleted, restoreVersion } from "./restore";
import { type Selection, SelectionBar, useSelection } from "./Selection";
import { upload } from "./upload";

function chooseFiles(bucket: string, folder: string, wholeFolder: boolean): void {
  const input = document.createElement("input");
  input.type = "file";
  input.multiple = true;
  input.webkitdirectory = wholeFolder;
  input.onchange = () => upload(bucket, folder, [...(input.files ?? [])]);
  input.click();
}

function Crumbs({ bucket, folder }: { bucket: string; folder: string }): ReactNode {
  const names = folder.split("/").slice(0, -1);
  return (
    <nav className="crumbs" aria-label={t("Path")}>
      <a href={href("objects", bucket)}>{bucket}</a>
      {names.map((name, at) => (
        <Fragment key={at}>
          <span className="muted">/</span>
          <a href={href("objects", bucket, names.slice(0, at + 1).join("/") + "/")}>{name || "(/)"}</a>
        </Fragment>
      ))}
    </nav>
  );
}

function EntryActions({ bucket, entry, versions }: { bucket: string; entry: Entry; versions: boolean }): ReactNode {
  if (entry.kind === "folder") {
    const run = (): Promise<void> => deleteFolder({ bucket, folder: entry.key, versions });
    return <Action label={t("Delete")} of={entry.key} kind="quiet danger" run={run} />;
  }
  if (entry.kind === "marker") {
    const [label, run] = entry.isLatest ? [t("Restore"), restoreDeleted] : [t("Remove"), removeMarker];
    return <Action label={label} of={entry.key} kind="quiet" run={() => run(bucket, entry)} />;
  }
  return (
    <>
      {!entry.isLatest && (
        <Action label={t("Make current")} of={entry.key} kind="quiet" run={() => restoreVersion(bucket, entry)} />
      )}
      {!entry.key.endsWith("/") && (
        <>
          <Action label={t("Download")} of={entry.key} kind="quiet" run={() => download(bucket, entry)} />
          <Action label={t("Share")} of={entry.key} kind="quiet" run={() => share(bucket, entry)} />
        </>
      )}
      <Action label={t("Delete")} of={entry.key} kind="quiet danger" run={() => deleteEntry(bucket, entry)} />
    </>
  );
}

function VersionState({ entry }: { entry: Entry }): ReactNode {
  if (entry.kind === "folder") return null;
  if (entry.kind === "marker") return <Badge tone="warning">{t("Delete marker")}</Badge>;
  return entry.isLatest ? <Badge tone="good">{t("Current")}</Badge> : <Badge>{t("Earlier")}</Badge>;
}

function columnsOf(bucket: string, folder: string, versions: boolean, selection: Selection): Column<Entry>[] {
  const name = ({ key, kind }: Entry): ReactNode =>
    kind === "folder" ? (
      <a className="with-icon" href={href("objects", bucket, key)}>
        <FolderIcon size={16} aria-hidden />
        {key.slice(folder.length)}
      </a>
    ) : (
      <span className="with-icon">
        <FileIcon size={16} aria-hidden />
        {key.slice(folder.length) || <span className="muted">{t("Marker of this folder")}</span>}
      </span>
    );
  const selectable = (entry: Entry): ReactNode => (
    <div className="checkbox">
      <input
        type="checkbox"
        aria-label={t("Select {name}", { name: entry.key })}
        disabled={selection.isDisabled}
        checked={selection.has(entry)}
        onChange={(event) => selection.set([entry], event.target.checked)}
      />
      {name(entry)}
    </div>
  );
  return [
    { title: t("Name"), kind: "name", cell: selectable },
    ...(versions ? [{ title: t("Version"), cell: (entry: Entry) => <VersionState entry={entry} /> }] : []),
    { title: t("Size"), kind: "number", cell: (entry) => entry.kind === "object" && formatBytes(entry.bytes) },
    { title: t("Modified"), cell: (entry) => entry.kind !== "folder" && formatTime(entry.modifiedMs) },
    {
      title: t("Actions"),
      kind: "actions",
      cell: (entry) => <EntryActions bucket={bucket} entry={entry} versions={versions} />,
    },
  ];
}

export function Folder({ name: bucket, rest: folder }: { name: string; rest: string }): ReactNode {
  const [typed, setTyped] = useState("");
  const [versions, setVersions] = useState(false);
  const [isDropping, setDropping] = useState(false);
  const search = useSettled(typed);
  const [pages, setPages] = useCursors<Listing["next"]>(`${String(versions)} ${search}`);
  const queryKey = ["objects", bucket, folder + search, versions, pages.at(-1)];
  const query = useQuery({
    queryKey,
    queryFn: async ({ signal }) => ({
      ...(await list(bucket, folder + search, versions, pages.at(-1), signal)),
      versions,
    }),
    placeholderData: keepPreviousData,
  });
  // The rows of the previous listing stay while the next one loads.
  const { entries = [], versions: hasVersions = versions } = query.data ?? {};
  // An empty folder shows its marker, so that it can be deleted.
  const rows = versions || entries.length === 1 ? entries : entries.filter((entry) => entry.key !== folder);
  const selection = useSelection(JSON.stringify(queryKey), rows, query.isPlaceholderData);
  // All of the last page may have been deleted.
  const isPastEnd =
    pages.length > 0 && query.isSuccess && !query.isFetching && entries.length === 0 && !query.data.next;
  useEffect(() => {
    if (isPastEnd) setPages(pages.slice(0, -1));
  });
  const drag = (event: DragEvent): void => {
    event.preventDefault();
    setDropping(event.type === "dragover");
    if (event.type !== "drop") return;
    const hasFolder = [...event.dataTransfer.items].some((item) => item.webkitGetAsEntry()?.isDirectory);
    if (hasFolder) toast(t("For folders, use “Upload folder”."), "bad");
    else upload(bucket, folder, [...event.dataTransfer.files]);
  };
  const buttons = (
    <>
      {!folder && !search && entries.length > 0 && (
        <Action label={t("Delete everything")} kind="danger" run={() => deleteFolder({ bucket, folder, versions })} />
      )}
      <Action label={t("New folder")} icon={FolderPlus} run={() => createFolder(bucket, folder)} />
      <Action label={t("Upload folder")} icon={FolderUp} run={() => chooseFiles(bucket, folder, true)} />
      <Action label={t("Upload files")} icon={Upload} kind="primary" run={() => chooseFiles(bucket, folder, false)} />
    </>
  );
  return (
    <Page title={bucket} back={{ href: href("objects"), label: t("Object browser") }} actions={buttons}>
      <div className={`card ${isDropping ? "dropping" : ""}`} onDragOver={drag} onDragLeave={drag} onDrop={drag}>
        {folder && <Crumbs bucket={bucket} folder={folder} />}
        <div className="toolbar">
          <SearchField label={t("Names that begin with")} value={typed} onChange={setTyped} />
          <label className="checkbox">
            <input type="checkbox" checked={versions} onChange={(event) => setVersions(event.target.checked)} />
            {t("Show versions")}
          </label>
        </div>
        <Loaded query={query}>
          {({ next }) => (
            <>
              <SelectionBar bucket={bucket} versions={hasVersions} shown={rows} selection={selection} />
              <Table
                rows={rows}
                rowKey={idOf}
                empty={
                  search
                    ? t("Nothing matches “{text}”.", { text: search })
                    : t("Nothing is here yet. Drop files to upload them.")
                }
                columns={columnsOf(bucket, folder, versions, selection)}
              />
              <Pager
                summary={t("Page {number}", { number: pages.length + 1 })}
                previous={pages.length > 0 ? () => setPages(pages.slice(0, -1)) : undefined}
                next={next && (() => !query.isPlaceholderData && setPages([...pages, next]))}
              />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  );
}
