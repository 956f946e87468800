import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import type { FileSystem } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatNumber, formatUse, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { Badge } from "../../ui/Status";
import { PagedTable } from "../../ui/Table";
import { createFileSystem } from "./fileSystemActions";

export function FileSystems(): ReactNode {
  return (
    <Page
      title={t("File systems")}
      about={t("Shared files, over NFS, SMB and FUSE.")}
      actions={
        <Action label={t("Create file system")} icon={Plus} kind="primary" needs="provision" run={createFileSystem} />
      }
    >
      <div className="card">
        <PagedTable<FileSystem>
          path="/v1/file-systems"
          member="file_systems"
          searchable
          rowKey={(system) => system.id}
          empty={t("There are no file systems yet.")}
          columns={[
            {
              title: t("Name"),
              kind: "name",
              cell: ({ name, available }) => (
                <>
                  <a href={href("file-systems", name)}>{name}</a>
                  {!available && <Badge tone="bad">{t("Unavailable")}</Badge>}
                </>
              ),
            },
            {
              title: t("Space used"),
              kind: "number",
              cell: ({ available, usage, quota }) =>
                available ? formatUse(usage.bytes, quota.bytes, formatBytes) : NONE,
            },
            {
              title: t("Files"),
              kind: "number",
              cell: ({ available, usage, quota }) =>
                available ? formatUse(usage.files, quota.files, formatNumber) : NONE,
            },
            { title: t("Pool"), cell: (system) => system.pool },
            { title: t("Snapshots"), kind: "number", cell: (system) => formatNumber(system.snapshots.length) },
          ]}
        />
      </div>
    </Page>
  );
}
