// The queue of uploads. It outlives the page of the folder, so that a user can go on browsing.
// Of several files for one object, the one chosen last wins: only one is sent at a time, and only the last one waits.
// An aborted request may still take effect, so one that replaces an object is never aborted.
import { ApiError, messageOf } from "../../api/client";
import { queryClient } from "../../api/queries";
import { s3 } from "../../api/s3";
import { login } from "../../app/session";
import { createStore } from "../../app/store";
import { t, type Text } from "../../i18n";
import { toast } from "../../ui/Toasts";
import { checksumOf, encryptionOf, putInParts, putObject } from "./writing";

export interface Upload {
  id: number;
  bucket: string;
  key: string;
  file: File;
  replaces: boolean;
  state: "waiting" | "sending" | "done" | "exists" | "failed";
  sentBytes: number;
  error?: string;
  abort: AbortController;
}

const PART_BYTES = 16 * 2 ** 20;
/** Such a file is never aborted. A larger replacement is sent in parts, and can be cancelled until its completion. */
const QUICK_BYTES = 256 * 2 ** 10;
/** A browser has six connections to a host, and the page needs some. */
const AT_ONCE = 2;

export const uploads = createStore<Upload[]>([]);
let lastId = 0;
/** By path. It includes cancelled uploads until they have ended. */
const sending = new Map<string, Promise<unknown>>();

export const isRunning = (upload: Upload): boolean => upload.state === "waiting" || upload.state === "sending";

export const pathOf = ({ bucket, key }: Upload): string => `${bucket}/${key}`;

function dropSuperseded(): void {
  const last = new Map(uploads.get().map((one) => [pathOf(one), one]));
  const stays = (one: Upload): boolean =>
    one.state === "sending" || one.state === "done" || last.get(pathOf(one)) === one;
  uploads.set(uploads.get().filter(stays));
}

function update(id: number, change: Partial<Upload>): void {
  uploads.set(uploads.get().map((one) => (one.id === id ? { ...one, ...change } : one)));
}

async function sendInParts(
  { id, bucket, key, file, abort }: Upload,
  condition: Record<string, string>,
  onCommit: () => void,
): Promise<void> {
  await putInParts(bucket, key, {
    bytes: file.size,
    leastPartBytes: PART_BYTES,
    headers: { "Content-Type": file.type || "application/octet-stream", ...(await encryptionOf(bucket)) },
    condition,
    signal: abort.signal,
    onCommit,
    part: async (start, end) => {
      const body = file.slice(start, end);
      return { body, headers: await checksumOf(body), onProgress: (sent) => update(id, { sentBytes: start + sent }) };
    },
  });
}

async function send(upload: Upload, onCommit: () => void): Promise<Upload["state"]> {
  const { id, bucket, key, file, replaces, abort } = upload;
  const exists = (): Promise<boolean> => s3({ method: "HEAD", query: { bucket, key } }).then(Boolean, () => false);
  // The condition decides; asking first only saves sending the file.
  if (!replaces && (await exists())) return "exists";
  const condition: Record<string, string> = replaces ? {} : { "If-None-Match": "*" };
  if (file.size > (replaces ? QUICK_BYTES : PART_BYTES)) {
    await sendInParts(upload, condition, onCommit);
  } else {
    const onProgress = (sentBytes: number): void => update(id, { sentBytes });
    const isQuick = file.size <= QUICK_BYTES;
    await putObject(bucket, key, file, {
      headers: condition,
      signal: abort.signal,
      onProgress,
      ...(isQuick && { onCommit }),
    });
  }
  return "done";
}

async function work(): Promise<void> {
  const next = uploads.get().find((upload) => upload.state === "waiting" && !sending.has(pathOf(upload)));
  if (!next || sending.size >= AT_ONCE) return;
  const user = login.get();
  update(next.id, { state: "sending", sentBytes: 0 });
  let isCommitted = false;
  const warnIfCancelled = (text: Text): void => {
    if (isCommitted && next.abort.signal.aborted && login.get() === user) toast(t(text, { path: pathOf(next) }), "bad");
  };
  const sent = send(next, () => (isCommitted = true));
  sending.set(pathOf(next), sent);
  try {
    update(next.id, { state: await sent });
    warnIfCancelled("{path} was uploaded before it could be cancelled.");
  } catch (error) {
    const isTaken = error instanceof ApiError && error.status === 412;
    update(next.id, { state: isTaken ? "exists" : "failed", error: messageOf(error) });
    const isRefused = error instanceof ApiError && error.status >= 400 && error.status < 500;
    if (!isRefused) warnIfCancelled("{path} may have been uploaded before it could be cancelled. Check it.");
  }
  sending.delete(pathOf(next));
  dropSuperseded();
  void queryClient.invalidateQueries({ queryKey: ["objects", next.bucket] });
  void work();
}

export function upload(bucket: string, folder: string, files: File[]): void {
  const added = files.map((file): Upload => {
    const key = folder + (file.webkitRelativePath || file.name);
    return {
      id: ++lastId,
      bucket,
      key,
      file,
      replaces: false,
      state: "waiting",
      sentBytes: 0,
      abort: new AbortController(),
    };
  });
  uploads.set([...uploads.get(), ...added]);
  dropSuperseded();
  for (let started = 0; started < AT_ONCE; ++started) void work();
}

/** Those whose object exists replace it. */
export function repeat(repeated: Upload[]): void {
  const ids = new Set(repeated.map((one) => one.id));
  const again = (one: Upload): Upload => ({
    ...one,
    state: "waiting",
    replaces: one.replaces || one.state === "exists",
  });
  uploads.set(uploads.get().map((one) => (ids.has(one.id) ? again(one) : one)));
  for (let started = 0; started < AT_ONCE; ++started) void work();
}

/** Also cancels those that are running. */
export function dismiss(dismissed: Upload[]): void {
  const ids = new Set(dismissed.map((one) => one.id));
  uploads.set(uploads.get().filter((one) => !ids.has(one.id)));
  for (const one of dismissed) one.abort.abort();
}

/** Before a logout: removing the parts of a cancelled upload needs the session. */
export async function cancelUploads(): Promise<void> {
  dismiss(uploads.get());
  await Promise.race([Promise.allSettled(sending.values()), new Promise((resolve) => setTimeout(resolve, 10_000))]);
}

addEventListener("beforeunload", (event) => {
  if (uploads.get().some(isRunning)) event.preventDefault();
});
// The list would cover parts of the next page.
addEventListener("hashchange", () => {
  if (uploads.get().every((one) => one.state === "done")) dismiss(uploads.get());
});
// They must not go on with the rights of whoever logs in next.
login.subscribe(() => dismiss(uploads.get()));
