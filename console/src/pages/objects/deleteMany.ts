import { messageOf } from "../../api/client";
import { t } from "../../i18n";
import { formatBytes } from "../../text/format";
import { type Progress, reserveDialog } from "../../ui/Dialog";
import { versioningOf, warnOfSuspension } from "./actions";
import { type Entry, list, type Listing, RECURSIVE } from "./listing";
import { deleteByName, deleteUnchanged } from "./unchanged";

/** Browsers open six connections to a host, and the page's own requests need some. */
const CONCURRENT_DELETES = 4;
const MOST_NAMED = 5;

interface WholeFolder {
  bucket: string;
  /** Empty for the whole bucket. */
  folder: string;
  versions: boolean;
}

interface Batch {
  /** In the order of a listing: the versions of a key are adjacent, and the newest is first. */
  entries: Entry[];
  remove: (bucket: string, entry: Entry) => Promise<void>;
}

/** All versions of a key are in one batch. The user has asked for everything, so a newer object is deleted too. */
async function* batchesOf({ bucket, folder, versions }: WholeFolder): AsyncGenerator<Batch> {
  let next: Listing["next"];
  let entries: Entry[] = [];
  do {
    const page = await list(bucket, folder, versions, next, undefined, RECURSIVE);
    entries = entries.concat(page.entries);
    next = page.next;
    const lastKey = entries.at(-1)?.key;
    const complete = next ? entries.findIndex((entry) => entry.key === lastKey) : entries.length;
    yield { entries: entries.splice(0, complete), remove: deleteByName };
  } while (next);
}

/** For each key its versions, oldest first. */
function historiesOf(entries: Entry[]): Entry[][] {
  const histories = new Map<string, Entry[]>(entries.map(({ key }) => [key, []]));
  for (const entry of entries.toReversed()) histories.get(entry.key)?.push(entry);
  return [...histories.values()];
}

/**
 * Starts no further deletion after a refusal, and throws once those in flight have ended. The versions of a key are
 * deleted one at a time, oldest first, so that stopping early never makes an earlier version the object again.
 */
async function deleteAll(bucket: string, batches: AsyncIterable<Batch>, progress: Progress): Promise<string> {
  let count = 0;
  const refusals: string[] = [];
  const deleted = (): string => t("Deleted {count} object.|Deleted {count} objects.", { count });
  const isStopped = (): boolean => refusals.length > 0 || progress.signal.aborted;
  for await (const { entries, remove } of batches) {
    const histories = historiesOf(entries);
    const work = async (): Promise<void> => {
      while (histories.length > 0) {
        for (const entry of histories.shift() ?? []) {
          if (isStopped()) return;
          try {
            await remove(bucket, entry);
            count += 1;
            progress.report(deleted());
          } catch (error) {
            refusals.push(`${entry.key}: ${messageOf(error)}`);
          }
        }
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_DELETES }, work));
    if (isStopped()) break;
  }
  if (refusals[0]) throw new Error(`${deleted()} ${refusals[0]}`);
  return deleted();
}

async function fateOfObjects(bucket: string): Promise<string> {
  const versioning = await versioningOf(bucket);
  return versioning === "Enabled"
    ? t("They are hidden. Their versions are kept, and you can restore them under “Show versions”.")
    : [t("They are destroyed. This can't be undone."), warnOfSuspension(versioning)].filter(Boolean).join(" ");
}

export async function deleteSelected(
  bucket: string,
  entries: Entry[],
  versions: boolean,
  after: () => void,
): Promise<void> {
  const askHere = reserveDialog();
  const folders = entries.filter((entry) => entry.kind === "folder");
  async function* batches(): AsyncGenerator<Batch> {
    yield { entries: entries.filter((entry) => entry.kind !== "folder"), remove: deleteUnchanged };
    for (const { key } of folders) yield* batchesOf({ bucket, folder: key, versions });
  }
  const names = entries.slice(0, MOST_NAMED).map((entry) => entry.key);
  askHere({
    title: t("Delete {count} selected item?|Delete {count} selected items?", { count: entries.length }),
    consequences: [
      names.join(", ") + (entries.length > MOST_NAMED ? ", …" : ""),
      folders.length > 0 &&
        t("This includes everything in {count} folder.|This includes everything in {count} folders.", {
          count: folders.length,
        }),
      versions
        ? t("The selected versions, and all versions in selected folders, are destroyed. This can't be undone.")
        : await fateOfObjects(bucket),
    ],
    confirmWith: folders.length > 0 ? bucket : undefined,
    submit: t("Delete"),
    run: async (_, progress) => ({ done: await deleteAll(bucket, batches(), progress), after }),
  });
}

export async function deleteFolder(whole: WholeFolder): Promise<void> {
  const askHere = reserveDialog();
  const { bucket, folder, versions } = whole;
  const { entries, next } = await list(bucket, folder, versions, undefined, undefined, RECURSIVE);
  const found = { count: entries.length, size: formatBytes(entries.reduce((sum, entry) => sum + entry.bytes, 0)) };
  askHere({
    title: folder ? t("Delete {name}?", { name: folder }) : t("Delete everything in {name}?", { name: bucket }),
    consequences: [
      next
        ? t("It has more than {count} objects, with more than {size}.", found)
        : t("It has {count} object, with {size}.|It has {count} objects, with {size}.", found),
      versions ? t("They are destroyed with all their versions. This can't be undone.") : await fateOfObjects(bucket),
    ],
    confirmWith: folder.split("/").at(-2) || bucket,
    submit: t("Delete"),
    run: async (_, progress) => ({ done: await deleteAll(bucket, batchesOf(whole), progress) }),
  });
}
