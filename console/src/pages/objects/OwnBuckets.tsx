import { useQuery } from "@tanstack/react-query";
import { Archive, Plus } from "lucide-react";
import { type ReactNode, useState } from "react";
import { childrenOf, s3, textOf } from "../../api/s3";
import { href, navigate } from "../../app/route";
import { t } from "../../i18n";
import { formatTime } from "../../text/format";
import { Action } from "../../ui/Action";
import { ask } from "../../ui/Dialog";
import { Page } from "../../ui/Page";
import { Loaded } from "../../ui/Status";
import { PAGE_ROWS, Pager, SearchField, Table, useCursors, useSettled } from "../../ui/Table";
import { chooseS3Origin } from "./links";

interface BucketList {
  buckets: { name: string; createdMs: number }[];
  next: string;
}

async function listBuckets(prefix: string, token: string | undefined, signal: AbortSignal): Promise<BucketList> {
  const query = {
    "max-buckets": String(PAGE_ROWS),
    ...(prefix && { prefix }),
    ...(token && { "continuation-token": token }),
  };
  const { document } = await s3({ method: "GET", query, signal });
  const buckets = childrenOf(childrenOf(document, "Buckets")[0], "Bucket").map((bucket) => ({
    name: textOf(bucket, "Name"),
    createdMs: Date.parse(textOf(bucket, "CreationDate")),
  }));
  return { buckets, next: textOf(document, "ContinuationToken") };
}

function createBucket(): void {
  ask({
    title: t("Create bucket"),
    fields: [{ name: "name", label: t("Name"), hint: t("3 to 63 lower-case letters, digits, dots and hyphens.") }],
    submit: t("Create"),
    run: async (values) => {
      const name = values.text("name");
      await s3({ method: "PUT", query: { bucket: name } });
      return { done: t("Created {name}", { name }), after: () => navigate("objects", name) };
    },
  });
}

function deleteBucket(name: string): void {
  ask({
    title: t("Delete bucket {name}?", { name }),
    consequences: [
      t("Its policy and settings are deleted, and anybody can take its name. This is refused unless it is empty."),
    ],
    submit: t("Delete"),
    run: async () => {
      await s3({ method: "DELETE", query: { bucket: name } });
      return { done: t("Deleted {name}", { name }) };
    },
  });
}

function openByName(): void {
  ask({
    title: t("Open by name"),
    about: t("For a bucket or a folder that somebody else has shared with you."),
    fields: [{ name: "path", label: t("Bucket or folder"), placeholder: "bucket/folder" }],
    submit: t("Open"),
    run: (values) => {
      const [bucket = "", ...folders] = values
        .text("path")
        .replace(/^s3:\/\/|\/$/g, "")
        .split("/");
      const folder = folders.map((name) => `${name}/`).join("");
      return Promise.resolve({
        done: t("Opened {name}", { name: bucket }),
        after: () => navigate("objects", bucket, folder),
      });
    },
  });
}

export function OwnBuckets(): ReactNode {
  const [typed, setTyped] = useState("");
  const prefix = useSettled(typed.trim());
  const [tokens, setTokens] = useCursors<string>(prefix);
  const query = useQuery({
    queryKey: ["buckets", prefix, tokens.at(-1)],
    queryFn: ({ signal }) => listBuckets(prefix, tokens.at(-1), signal),
  });
  const buttons = (
    <>
      <Action label={t("S3 address")} run={chooseS3Origin} />
      <Action label={t("Open by name")} run={openByName} />
      <Action label={t("Create bucket")} icon={Plus} kind="primary" run={createBucket} />
    </>
  );
  return (
    <Page title={t("Object browser")} about={t("Upload, download and share objects.")} actions={buttons}>
      <div className="card">
        {(typed || prefix || query.data?.buckets.length !== 0) && (
          <SearchField label={t("Names that begin with")} value={typed} onChange={setTyped} />
        )}
        <Loaded query={query}>
          {({ buckets, next }) => (
            <>
              <Table
                rows={buckets}
                rowKey={(bucket) => bucket.name}
                empty={prefix ? t("Nothing matches “{text}”.", { text: prefix }) : t("There are no buckets yet.")}
                columns={[
                  {
                    title: t("Bucket"),
                    kind: "name",
                    cell: ({ name }) => (
                      <a className="with-icon" href={href("objects", name)}>
                        <Archive size={16} aria-hidden />
                        {name}
                      </a>
                    ),
                  },
                  { title: t("Created"), cell: (bucket) => formatTime(bucket.createdMs) },
                  {
                    title: t("Actions"),
                    kind: "actions",
                    cell: ({ name }) => (
                      <Action label={t("Delete")} of={name} kind="quiet danger" run={() => deleteBucket(name)} />
                    ),
                  },
                ]}
              />
              <Pager
                summary={t("Page {number}", { number: tokens.length + 1 })}
                previous={tokens.length > 0 ? () => setTokens(tokens.slice(0, -1)) : undefined}
                next={next ? () => setTokens([...tokens, next]) : undefined}
              />
            </>
          )}
        </Loaded>
      </div>
    </Page>
  );
}
