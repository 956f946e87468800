// The page is named in the URL's fragment, so the console works below any path of a proxy.
import { createStore, useStore } from "./store";

function segments(): string[] {
  try {
    return location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
  } catch {
    return ["malformed"];
  }
}

const route = createStore(segments());
addEventListener("hashchange", () => route.set(segments()));

export function useRoute(): string[] {
  return useStore(route);
}

export function href(...parts: string[]): string {
  return "#/" + parts.map(encodeURIComponent).join("/");
}

export function navigate(...parts: string[]): void {
  location.hash = href(...parts);
}

/** Leaves the current address out of the history. */
export function redirect(...parts: string[]): void {
  history.replaceState(null, "", href(...parts));
  route.set(segments());
}
