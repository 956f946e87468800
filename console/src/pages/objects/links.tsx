// Objects leave the cluster by presigned URLs of the S3 port, so that none is ever on the console's origin.
import { post } from "../../api/client";
import { currentSession } from "../../app/session";
import { createSetting } from "../../app/store";
import { t } from "../../i18n";
import { endpointOf } from "../../text/addresses";
import { formatDuration, formatTime } from "../../text/format";
import { Code } from "../../ui/Code";
import { ask } from "../../ui/Dialog";
import { toast } from "../../ui/Toasts";
import type { Entry } from "./listing";

/** For a browser that reaches S3 by a tunnel, a mapped port or a proxy. */
const chosenOrigin = createSetting("s3-origin");

const LOOPBACK = /^(localhost|127\.|\[::1\])/;
/** Long enough for a browser to resume. */
const DOWNLOAD_SECONDS = 3600;
/** Browsers drop downloads that begin in a burst. */
const DOWNLOAD_PAUSE_MS = 250;

function usualOrigin(): string {
  const { address, public_host } = currentSession().s3;
  return new URL(`${location.protocol}//${public_host || endpointOf(address).authority}`).origin;
}

export function s3Origin(): string {
  return chosenOrigin.get() || usualOrigin();
}

/** Behind a proxy or a mapped port, the address of the S3 listener is only a guess. */
function isS3OriginKnown(): boolean {
  const { admin_address, s3 } = currentSession();
  if (chosenOrigin.get() || s3.public_host) return true;
  const port = location.port || (location.protocol === "https:" ? "443" : "80");
  return (
    port === endpointOf(admin_address).port && (LOOPBACK.test(location.host) || !endpointOf(s3.address).isLoopback)
  );
}

export function chooseS3Origin(): void {
  ask({
    title: t("S3 address"),
    about: t(
      "Downloads and share links go to this address. Change it if this browser reaches S3 by a tunnel or a proxy.",
    ),
    fields: [
      {
        name: "origin",
        label: t("S3 address"),
        initial: chosenOrigin.get(),
        placeholder: usualOrigin(),
        optional: true,
      },
    ],
    submit: t("Save"),
    run: (values) => {
      const typed = values.text("origin");
      const text = typed.includes("://") ? typed : `${location.protocol}//${typed}`;
      const isValid = /^https?:\/\/[^/?#@\s]+\/?$/i.test(text) && URL.canParse(text);
      if (typed && !isValid) throw new Error(t("Give a host and perhaps a port, such as https://s3.example.com."));
      chosenOrigin.set(typed && new URL(text).origin);
      return Promise.resolve({ done: t("Saved") });
    },
  });
}

interface Link {
  link: string;
  /** Less than was asked for if the key that signs it expires before. */
  seconds: number;
}

async function presign(bucket: string, { key, version }: Entry, seconds: number, download: boolean): Promise<Link> {
  if (!isS3OriginKnown()) {
    throw new Error(
      t(
        "It is unknown how this browser reaches S3. Set s3.public_hosts on the node, or “S3 address” on the object browser's first page.",
      ),
    );
  }
  const origin = s3Origin();
  if (origin === location.origin) throw new Error(t("S3 needs another address than the console."));
  const body = { host: new URL(origin).host, bucket, key, version, valid_seconds: seconds, download };
  const signed = await post<{ path: string; valid_seconds: number }>("/console/presign", body);
  return { link: origin + signed.path, seconds: signed.valid_seconds };
}

export async function download(bucket: string, entry: Entry): Promise<void> {
  const link = document.createElement("a");
  link.href = (await presign(bucket, entry, DOWNLOAD_SECONDS, true)).link;
  // An error of S3 must not replace the console, which may be uploading.
  link.target = "_blank";
  link.rel = "noreferrer";
  link.click();
}

/** One click can open only one tab, but any number of frames. */
async function downloadInFrame(bucket: string, entry: Entry): Promise<void> {
  const frame = document.createElement("iframe");
  frame.hidden = true;
  frame.sandbox.add("allow-downloads");
  frame.src = (await presign(bucket, entry, DOWNLOAD_SECONDS, true)).link;
  // Only an error has a page to load.
  frame.onload = () => toast(t("{name} was not downloaded. Download it alone to see why.", { name: entry.key }), "bad");
  document.body.append(frame);
  setTimeout(() => frame.remove(), DOWNLOAD_SECONDS * 1000);
}

export function downloadAll(bucket: string, entries: Entry[]): void {
  const files = entries.filter((entry) => entry.kind === "object" && !entry.key.endsWith("/"));
  const onlyFiles = t(
    "Folders and delete markers are not downloaded. Open a folder to select its files, or use an S3 client.",
  );
  if (files.length === 0) throw new Error(onlyFiles);
  // The browser would block the frames without telling the page.
  if (location.protocol === "https:" && s3Origin().startsWith("http:")) {
    throw new Error(t("The console uses HTTPS, so the S3 address needs HTTPS too. Change “S3 address”."));
  }
  ask({
    title: t("Download {count} file|Download {count} files", { count: files.length }),
    about: t("If the browser asks, allow this site to download multiple files."),
    consequences: files.length < entries.length ? [onlyFiles] : undefined,
    submit: t("Download"),
    run: async (_, progress) => {
      let count = 0;
      const started = (): string => t("Started {count} download.|Started {count} downloads.", { count });
      for (const file of files) {
        if (progress.signal.aborted) break;
        await downloadInFrame(bucket, file);
        count += 1;
        progress.report(started());
        await new Promise((resolve) => setTimeout(resolve, DOWNLOAD_PAUSE_MS));
      }
      return { done: started() };
    },
  });
}

export function share(bucket: string, entry: Entry): void {
  ask({
    title: t("Share {name}", { name: entry.key }),
    about: t(
      "Anybody who has the link can read the object until the link expires, or the key that signs it is deleted.",
    ),
    fields: [
      {
        name: "seconds",
        label: t("Valid for"),
        initial: "86400",
        options: [3600, 86_400, 604_800].map((seconds) => [String(seconds), formatDuration(seconds)]),
      },
    ],
    submit: t("Create link"),
    run: async (values) => {
      const { link, seconds } = await presign(bucket, entry, values.count("seconds"), false);
      const isLocal = LOOPBACK.test(new URL(link).host);
      return {
        done: t("Share link"),
        warnings: isLocal ? [t("This address works only on this machine.")] : [],
        details: <Code label={t("Valid until {time}", { time: formatTime(Date.now() + seconds * 1000) })}>{link}</Code>,
      };
    },
  });
}
