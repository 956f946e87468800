// A form saves all its fields, so it must not undo what somebody else has changed since it was filled in.
import { get } from "../api/client";
import { t } from "../i18n";

/** Rejects if what the form shows is out of date. */
export type Precondition = () => Promise<void>;

export function unchanged<T>(shown: T, read: () => Promise<T | undefined>): Precondition {
  return async () => {
    if (JSON.stringify(await read()) === JSON.stringify(shown)) return;
    throw new Error(t("Somebody else has changed this meanwhile, so nothing was saved. Cancel, and edit it again."));
  };
}

/** For a form that shows these members of the response from `path`. */
export function unchangedAt<T>(path: string, shown: T, ...members: (keyof T)[]): Precondition {
  const pick = (from: T): unknown[] => members.map((member) => from[member]);
  return unchanged(pick(shown), async () => pick(await get<T>(path)));
}
