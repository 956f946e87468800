// An earlier version is restored by copying it, so the later ones stay and object lock has nothing to refuse.
import { ApiError } from "../../api/client";
import { s3, textOf } from "../../api/s3";
import { t } from "../../i18n";
import { formatBytes, formatTime, formatUse } from "../../text/format";
import { type Progress, reserveDialog } from "../../ui/Dialog";
import { removeMarker, versioningOf, warnOfSuspension } from "./actions";
import { type Entry, find } from "./listing";
import { changed, requireUnchanged } from "./unchanged";
import { ENCRYPTION, encryptionOf, KMS_KEY, putInParts } from "./writing";

/** Far below the 5 GiB that one request can copy, so that there is progress to show. */
const PART_BYTES = 128 * 2 ** 20;
/** S3 copies none of these by itself. */
const PLACEMENT = /^x-amz-(storage-class|website-redirect-location)$/;
/** Nor these, if it copies in parts. */
const METADATA = /^(x-amz-meta-.*|content-(type|encoding|language|disposition)|expires)$/;

async function tagsOf(query: Record<string, string>): Promise<Record<string, string>> {
  const { document } = await s3({ method: "GET", query: { ...query, tagging: "" } });
  const tags = [...(document?.querySelectorAll("Tag") ?? [])].map((tag) =>
    ["Key", "Value"].map((name) => encodeURIComponent(textOf(tag, name))).join("="),
  );
  return tags.length > 0 ? { "x-amz-tagging": tags.join("&") } : {};
}

/** `condition` is about the object that the copy replaces. */
async function copyVersion(
  bucket: string,
  entry: Entry,
  progress: Progress,
  condition: Record<string, string> = {},
): Promise<void> {
  const { key, version = "null" } = entry;
  const source = { bucket, key, versionId: version };
  const { headers: stored } = await s3({ method: "HEAD", query: source });
  const kept = (names: RegExp): Record<string, string> =>
    Object.fromEntries(Object.entries(stored).filter(([name]) => names.test(name)));
  const headers = {
    ...kept(PLACEMENT),
    ...kept(new RegExp(`^(${ENCRYPTION}|${KMS_KEY})$`)),
    ...(!stored[KMS_KEY] && (await encryptionOf(bucket))),
  };
  await requireUnchanged(bucket, entry);
  // A Swift manifest or symlink is listed with another size and ETag than it is read with.
  const bytes = Number(stored["content-length"] ?? 0);
  const sameSource = { "x-amz-copy-source-if-match": stored["etag"] ?? entry.etag };
  const query = { bucket, key, "source-version": version };
  if (bytes <= PART_BYTES) {
    await s3({ method: "PUT", query, headers: { ...headers, ...sameSource, ...condition } });
    return;
  }
  // The console's own value comes before the object's.
  const caching = stored["cache-control"]?.replace(/^no-store(, |$)/, "");
  await putInParts(bucket, key, {
    bytes,
    leastPartBytes: PART_BYTES,
    headers: {
      ...headers,
      ...kept(METADATA),
      ...(caching && { "cache-control": caching }),
      // The response to HEAD hides the tags' count from a user who may not read them.
      ...(await tagsOf(source)),
    },
    condition,
    beforeCompletion: () => requireUnchanged(bucket, entry),
    signal: progress.signal,
    part: (start, end) => {
      progress.report(formatUse(start, bytes, formatBytes));
      return { query, headers: { ...sameSource, "x-amz-copy-source-range": `bytes=${start}-${end - 1}` } };
    },
  });
}

function aboutCopy({ modifiedMs }: Entry): string {
  return t("A copy of the version of {time} becomes the current one. It gets the bucket's default ACL and retention.", {
    time: formatTime(modifiedMs),
  });
}

async function consequencesOfCopy(bucket: string): Promise<string[] | undefined> {
  const warning = warnOfSuspension(await versioningOf(bucket));
  return warning ? [warning] : undefined;
}

export async function restoreVersion(bucket: string, entry: Entry): Promise<void> {
  const askHere = reserveDialog();
  askHere({
    title: t("Make this version of {name} current?", { name: entry.key }),
    about: aboutCopy(entry),
    consequences: await consequencesOfCopy(bucket),
    submit: t("Make current"),
    run: async (_, progress) => {
      await copyVersion(bucket, entry, progress);
      return { done: t("The version is current again") };
    },
  });
}

/**
 * Undoes the deletion that left `marker`. A new object can take the version ID `null` at any moment, so such a marker
 * is not deleted: the last version is copied over it, on condition that the key still has no object. The same is
 * done if another marker lies below.
 */
export async function restoreDeleted(bucket: string, marker: Entry): Promise<void> {
  const askHere = reserveDialog();
  const isOlder = (entry: Entry): boolean => entry.version !== marker.version;
  if (marker.version !== "null" && (await find(bucket, marker.key, true, isOlder))?.kind !== "marker") {
    return removeMarker(bucket, marker, askHere);
  }
  const last = await find(bucket, marker.key, true, (entry) => entry.kind === "object" && isOlder(entry));
  if (!last) throw new Error(t("There is no earlier version to restore."));
  askHere({
    title: t("Restore {name}?", { name: marker.key }),
    about: aboutCopy(last),
    // If the marker has the version ID `null`, no object has it.
    consequences: marker.version === "null" ? undefined : await consequencesOfCopy(bucket),
    submit: t("Restore"),
    run: async (_, progress) => {
      await requireUnchanged(bucket, marker);
      await copyVersion(bucket, last, progress, { "If-None-Match": "*" }).catch((error: unknown) => {
        throw error instanceof ApiError && error.status === 412 ? changed() : error;
      });
      return { done: t("The version is current again") };
    },
  });
}
