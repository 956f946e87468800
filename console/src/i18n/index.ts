// A text is named by its English. zh/ has the Chinese for each, so tsc finds one that is not translated.
import { createSetting } from "../app/store";
import { zh } from "./zh";

export type Text = keyof typeof zh;

/** "en", "zh", or "" to follow the browser. */
export const languageSetting = createSetting("language");

export function language(): "en" | "zh" {
  return (languageSetting.get() || navigator.language).startsWith("zh") ? "zh" : "en";
}

/** For dates and numbers: the browser's own variant of the language, if it has one. */
export function locale(): string {
  return navigator.languages.find((tag) => tag.startsWith(language())) ?? language();
}

/** Fills in each {name}. A text "one|several" has an English form for a `count` of 1, and one for all others. */
export function t(text: Text, values: Record<string, string | number> = {}): string {
  const [one = "", several = one] = (language() === "zh" ? zh[text] : text).split("|");
  return (values["count"] === 1 ? one : several).replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = values[name] ?? "";
    return typeof value === "number" ? value.toLocaleString(locale()) : value;
  });
}
