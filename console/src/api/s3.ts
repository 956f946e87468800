// S3 requests, which the node signs with the session's key.
import { t } from "../i18n";
import { ApiError, CSRF_HEADER, csrfToken, failureOf, noResponse } from "./client";

export interface S3Request {
  method: string;
  /** `bucket`, `key`, and S3's own parameters. */
  query: Record<string, string>;
  body?: Blob | string;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** Called just before the request is sent. It then ignores the signal, because it could take effect unnoticed. */
  onCommit?: () => void;
  onProgress?: (sentBytes: number) => void;
}

export interface S3Response {
  document: Element | null;
  /** By their names in lower case. */
  headers: Record<string, string>;
}

export function childrenOf(parent: Element | null | undefined, ...names: string[]): Element[] {
  return [...(parent?.children ?? [])].filter((child) => names.includes(child.localName));
}

export function textOf(parent: Element | null, name: string): string {
  return childrenOf(parent, name)[0]?.textContent ?? "";
}

/** Through a proxy that speaks HTTP/1.0 to the node, a response that breaks off looks complete. */
function isTruncated(xml: string): boolean {
  const root = /^<([\w:]+)/.exec(xml)?.[1];
  return root === undefined || !(xml.endsWith(`</${root}>`) || /^<[^>]*\/>$/.test(xml));
}

function responseOf(method: string, request: XMLHttpRequest): S3Response | ApiError {
  const text = request.responseText.trim();
  // A proxy's error page is HTML.
  const isHtml = request.getResponseHeader("Content-Type")?.includes("html") === true;
  const xml = text.startsWith("<") && !isHtml ? text.replace(/^<\?xml.*?\?>\s*/, "") : undefined;
  if (xml !== undefined && request.status < 300 && isTruncated(xml)) return noResponse(method);
  const document = xml ? new DOMParser().parseFromString(xml, "application/xml").documentElement : null;
  // A completion that takes long has the status 200 also if it fails.
  if (document?.localName === "Error") return new ApiError(request.status, textOf(document, "Message"));
  if (request.status >= 300) return failureOf(request.status, text);
  if (!request.getResponseHeader("x-amz-request-id") && (isHtml || !request.responseURL.includes("/console/s3?"))) {
    return new ApiError(502, t("A proxy has responded instead of Cairn. Reload the page to log in there again."));
  }
  const lines = [...request.getAllResponseHeaders().matchAll(/^([^:\r\n]+): (.*)$/gm)];
  return { document, headers: Object.fromEntries(lines.map(([, name = "", value = ""]) => [name, value])) };
}

/** Not by fetch(), which tells nothing about the progress of an upload. */
export function s3({ method, query, body, headers, signal, onCommit, onProgress }: S3Request): Promise<S3Response> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const request = new XMLHttpRequest();
    const abort = (): void => request.abort();
    request.open(method, `./console/s3?${new URLSearchParams(query).toString()}`);
    for (const [name, value] of Object.entries({ ...headers, [CSRF_HEADER]: csrfToken.get() })) {
      request.setRequestHeader(name, value);
    }
    request.upload.onprogress = (event) => onProgress?.(event.loaded);
    request.onloadend = () => {
      signal?.removeEventListener("abort", abort);
      const response = request.status === 0 ? noResponse(method) : responseOf(method, request);
      if (response instanceof ApiError) reject(response);
      else resolve(response);
    };
    if (onCommit) onCommit();
    else signal?.addEventListener("abort", abort);
    request.send(body);
  });
}
