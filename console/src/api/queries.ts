// What pages read. Polling pauses while the tab is hidden, and a poll begins only when the last one has ended.
import { keepPreviousData, QueryClient, useQuery, type UseQueryResult } from "@tanstack/react-query";
import { call } from "./client";
import type { ClusterStatus, Health } from "./types";

export const queryClient = new QueryClient({
  // A node on this machine is reachable while the browser thinks that it is offline.
  defaultOptions: { queries: { retry: false, networkMode: "always", gcTime: 60_000, staleTime: 500 } },
});

export type Query<T> = UseQueryResult<T>;

export const HEALTH_PATH = "/v1/health";

// A browser has six connections to a host. Reads that wait for a quorum must leave one for the health, which says why.
const MOST_READS = 4;
let reading = 0;
const waiting: (() => void)[] = [];

async function inTurn<T>(read: () => Promise<T>): Promise<T> {
  if (reading === MOST_READS) await new Promise<void>((resolve) => waiting.push(resolve));
  else ++reading;
  try {
    return await read();
  } finally {
    const next = waiting.shift();
    if (next) next();
    else --reading;
  }
}

interface Options {
  everyMs?: number | false;
  timeoutMs?: number;
  /** Shows the last path's response until this one's arrives. */
  keepPrevious?: boolean;
  /** Reads again at once when this changes. */
  version?: string;
}

/** Nothing is read while `path` is undefined. */
export function useApi<T>(path: string | undefined, options: Options = {}): Query<T> {
  const { everyMs = 10_000, timeoutMs = 40_000 } = options;
  return useQuery({
    queryKey: [path, options.version],
    queryFn: ({ signal }) => {
      const read = (): Promise<T> =>
        call<T>("GET", path ?? "", undefined, AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]));
      return path === HEALTH_PATH ? read() : inTurn(read);
    },
    enabled: path !== undefined,
    refetchInterval: everyMs,
    placeholderData: options.keepPrevious ? keepPreviousData : undefined,
  });
}

/** The shell polls it for all pages. */
export function useHealth(): Query<Health> {
  return useApi<Health>(HEALTH_PATH, { everyMs: false, timeoutMs: 8000 });
}

export function useClusterStatus(health: Health | undefined, everyMs: number): Query<ClusterStatus> {
  const nodes = health?.nodes ?? [];
  return useApi<ClusterStatus>(health && "/v1/cluster/status", {
    // Each node surveys all others for its status.
    everyMs: Math.max(everyMs, Math.min(nodes.length ** 2 * 20, 60_000)),
    keepPrevious: true,
    version: nodes.map((node) => node.state).join(),
  });
}

/** After a change. */
export function refresh(): void {
  void queryClient.invalidateQueries();
}
