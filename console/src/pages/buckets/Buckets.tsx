import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { url } from "../../api/client";
import { useApi } from "../../api/queries";
import type { Bucket, BucketDetails } from "../../api/types";
import { href } from "../../app/route";
import { t } from "../../i18n";
import { formatBytes, formatNumber, formatUnixNs, formatUse, NONE } from "../../text/format";
import { Action } from "../../ui/Action";
import { Page } from "../../ui/Page";
import { type Column, PagedTable } from "../../ui/Table";
import { createBucket } from "./actions";

/** The list has no usage, since that takes a request for each bucket. The cells of a row share theirs. */
function Usage({ name, of }: { name: string; of: "objects" | "bytes" }): ReactNode {
  const { data } = useApi<BucketDetails>(url`/v1/buckets/${name}`, { everyMs: of === "bytes" && 30_000 });
  if (!data?.usage) return NONE;
  return of === "bytes"
    ? formatUse(data.usage.version_bytes, data.quota.bytes, formatBytes)
    : formatNumber(data.usage.objects);
}

/** Of one user, or of all. */
export function BucketTable({ user }: { user?: string }): ReactNode {
  const owner: Column<Bucket> = { title: t("Owner"), cell: (bucket) => bucket.user };
  return (
    <PagedTable<Bucket>
      path="/v1/buckets"
      member="buckets"
      filters={user ? { user } : undefined}
      searchable={!user}
      rowKey={(bucket) => bucket.name}
      empty={t("There are no buckets yet.")}
      columns={[
        { title: t("Name"), kind: "name", cell: ({ name }) => <a href={href("buckets", name)}>{name}</a> },
        ...(user ? [] : [owner]),
        { title: t("Pool"), cell: (bucket) => bucket.pool },
        { title: t("Objects"), kind: "number", cell: ({ name }) => <Usage name={name} of="objects" /> },
        { title: t("Space used"), kind: "number", cell: ({ name }) => <Usage name={name} of="bytes" /> },
        { title: t("Created"), cell: (bucket) => formatUnixNs(bucket.created_unix_ns) },
      ]}
    />
  );
}

export function Buckets(): ReactNode {
  return (
    <Page
      title={t("Buckets")}
      about={t("Objects, over S3 and Swift.")}
      actions={<Action label={t("Create bucket")} icon={Plus} kind="primary" needs="administer" run={createBucket} />}
    >
      <div className="card">
        <BucketTable />
      </div>
    </Page>
  );
}
