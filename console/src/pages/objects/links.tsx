// Objects leave the cluster by presigned URLs of the S3 port, so that none is ever on the console's origin.
import { post } from "../../api/client";
import { currentSession } from "../../app/session";
import { createSetting } from "../../app/store";
import { t } from "../../i18n";
import { endpointOf } from "../../text/addresses";
import { formatDuration, formatTime } from "../../text/format";
import { Code } from "../../ui/Code";
import { ask } from "../../ui/Dialog";
import type { Entry } from "./listing";

/** For a browser that reaches S3 by a tunnel, a mapped port or a proxy. */
const chosenOrigin = createSetting("s3-origin");

function usualOrigin(): string {
  const { address, public_host } = currentSession().s3;
  return new URL(`${location.protocol}//${public_host || endpointOf(address).authority}`).origin;
}

export function s3Origin(): string {
  return chosenOrigin.get() || usualOrigin();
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

async function presign(bucket: string, { key, version }: Entry, seconds: number, download: boolean): Promise<string> {
  const origin = s3Origin();
  if (origin === location.origin) throw new Error(t("S3 needs another address than the console."));
  const body = { host: new URL(origin).host, bucket, key, version, valid_seconds: seconds, download };
  return origin + (await post<{ path: string }>("/console/presign", body)).path;
}

export async function download(bucket: string, entry: Entry): Promise<void> {
  const link = document.createElement("a");
  // Long enough for a browser to resume.
  link.href = await presign(bucket, entry, 3600, true);
  // An error of S3 must not replace the console, which may be uploading.
  link.target = "_blank";
  link.rel = "noreferrer";
  link.click();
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
      const seconds = values.count("seconds");
      const link = await presign(bucket, entry, seconds, false);
      const isLocal = /^(localhost|127\.|\[::1\])/.test(new URL(link).host);
      return {
        done: t("Share link"),
        warnings: isLocal ? [t("This address works only on this machine.")] : [],
        details: <Code label={t("Valid until {time}", { time: formatTime(Date.now() + seconds * 1000) })}>{link}</Code>,
      };
    },
  });
}
