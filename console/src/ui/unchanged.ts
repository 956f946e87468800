// A form must not undo what somebody else has changed since it was filled in.
import { get, post } from "../api/client";
import { t } from "../i18n";
import type { Values } from "./Field";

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

interface EditOptions {
  /** Members that the node takes only as a whole. */
  together?: string[][];
  /** Members that say what is edited. */
  naming?: object;
}

/** Sends only the members that the user has edited, so the others keep even a change that arrives at this moment. */
export async function postEdits(
  path: string,
  values: Values,
  bodyOf: (values: Values) => object,
  { together = [], naming = {} }: EditOptions = {},
): Promise<unknown> {
  const before = new Map(Object.entries(bodyOf(values.initial())));
  const members = Object.entries(bodyOf(values));
  const edited = members
    .filter(([name, value]) => value !== undefined && JSON.stringify(value) !== JSON.stringify(before.get(name)))
    .flatMap(([name]) => together.find((group) => group.includes(name)) ?? name);
  if (edited.length === 0) return {};
  return post(path, { ...naming, ...Object.fromEntries(members.filter(([name]) => edited.includes(name))) });
}
