// The browser's part of a login through an OpenID Connect provider. Only this tab knows the verifier.
import { post } from "../api/client";
import { t } from "../i18n";

const STORAGE_KEY = "cairn.oidc";

interface Pending {
  provider: string;
  redirect_uri: string;
  state: string;
  verifier: string;
  /** The page to return to. */
  hash: string;
}

export async function leaveForProvider(provider: string): Promise<void> {
  const request = { provider, redirect_uri: location.origin + location.pathname };
  const { url, state, verifier } = await post<Record<"url" | "state" | "verifier", string>>("/console/oidc", request);
  const pending: Pending = { ...request, state, verifier, hash: location.hash };
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify(pending));
  location.assign(url);
}

export function isBackFromProvider(): boolean {
  return new URLSearchParams(location.search).has("state");
}

/** Opens the session, and returns its CSRF token. */
export async function redeemCode(): Promise<string> {
  const query = new URLSearchParams(location.search);
  history.replaceState(null, "", location.pathname);
  const pending = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "null") as Pending | null;
  sessionStorage.removeItem(STORAGE_KEY);
  if (pending === null) throw new Error(t("This tab has not started that login. Log in again."));
  const { state, hash, ...request } = pending;
  if (query.get("state") !== state) throw new Error(t("This tab has not started that login. Log in again."));
  if (hash.startsWith("#/")) location.replace(hash);
  const reason = query.get("error_description") ?? query.get("error");
  if (reason !== null) throw new Error(t("The provider has refused the login: {reason}", { reason }));
  const body = { ...request, code: query.get("code"), iss: query.get("iss") ?? "" };
  return (await post<{ csrf_token: string }>("/console/oidc/code", body)).csrf_token;
}
