import { messageOf } from "../../api/client";
import { s3 } from "../../api/s3";
import { t } from "../../i18n";
import { formatBytes } from "../../text/format";
import { ask, type Progress } from "../../ui/Dialog";
import { keepsVersions } from "./actions";
import { type Entry, list, type Listing, RECURSIVE } from "./listing";

/** Browsers open six connections to a host, and the page's own requests need some. */
const CONCURRENT_DELETES = 4;

interface Selection {
  bucket: string;
  /** Empty for the whole bucket. */
  folder: string;
  versions: boolean;
}

/** Throws at the first object that is refused. */
async function deleteAll({ bucket, folder, versions }: Selection, progress: Progress): Promise<string> {
  let count = 0;
  const deleted = (): string => t("Deleted {count} object.|Deleted {count} objects.", { count });
  const deleteOne = async ({ key, version = "null" }: Entry): Promise<void> => {
    await s3({ method: "DELETE", query: { bucket, key, ...(versions && { versionId: version }) } }).catch(
      (error: unknown) => Promise.reject(new Error(`${key}: ${messageOf(error)}`)),
    );
    count += 1;
  };
  let next: Listing["next"];
  do {
    const page = await list(bucket, folder, versions, next, undefined, RECURSIVE);
    // Oldest first, so that stopping early rarely makes an earlier version the object again.
    const entries = page.entries.toReversed();
    while (entries.length > 0) {
      if (progress.signal.aborted) return deleted();
      const results = await Promise.allSettled(entries.splice(0, CONCURRENT_DELETES).map(deleteOne));
      const failure = results.find((result) => result.status === "rejected");
      if (failure) throw new Error(`${deleted()} ${messageOf(failure.reason)}`);
      progress.report(deleted());
    }
    next = page.next;
  } while (next);
  return deleted();
}

export async function deleteFolder(selection: Selection): Promise<void> {
  const { bucket, folder, versions } = selection;
  const { entries, next } = await list(bucket, folder, versions, undefined, undefined, RECURSIVE);
  const found = { count: entries.length, size: formatBytes(entries.reduce((sum, entry) => sum + entry.bytes, 0)) };
  ask({
    title: folder ? t("Delete {name}?", { name: folder }) : t("Delete everything in {name}?", { name: bucket }),
    consequences: [
      next
        ? t("It has more than {count} objects, with more than {size}.", found)
        : t("It has {count} object, with {size}.|It has {count} objects, with {size}.", found),
      versions
        ? t("They are destroyed with all their versions. This can't be undone.")
        : (await keepsVersions(bucket))
          ? t("They are hidden. Their versions are kept, and you can restore them under “Show versions”.")
          : t("They are destroyed. This can't be undone."),
    ],
    confirmWith: folder.split("/").at(-2) || bucket,
    submit: t("Delete"),
    run: async (_, progress) => ({ done: await deleteAll(selection, progress) }),
  });
}
