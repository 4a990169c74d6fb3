/**
 * Hooks that read from the dashboard's server. A hidden tab makes no requests and holds no connection. URLs must be
 * relative, because the page's path holds the access token.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { ApiError, Responses, WatchUpdate } from "../api.js";
import { withQuery, type Params } from "./route.js";

export interface Resource<T> {
  /** The last successful response, and when it arrived. Both are retained after an error. */
  readonly data?: T;
  readonly atMs?: number;
  readonly error?: ApiError;
}

/** Runs an effect while the tab is visible. It cannot rely on rendering to stop, because hidden tabs defer that. */
function useVisibleEffect(start: (signal: AbortSignal) => void, inputs: readonly unknown[]): void {
  useEffect(() => {
    let running: AbortController | undefined;
    const restart = () => {
      running?.abort();
      running = new AbortController();
      if (!document.hidden) start(running.signal);
    };
    restart();
    document.addEventListener("visibilitychange", restart);
    return () => {
      document.removeEventListener("visibilitychange", restart);
      running?.abort();
    };
  }, inputs);
}

/** Returns the time, and renders the component again every second. */
export function useNow(): number {
  const [, setNow] = useState(0);
  useVisibleEffect((signal) => {
    setNow(Date.now());
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    signal.onabort = () => clearInterval(timer);
  }, []);
  return Date.now();
}

async function request<T>(url: string, signal: AbortSignal): Promise<Resource<T>> {
  try {
    const response = await fetch(url, { signal });
    const body: unknown = await response.json();
    return response.ok ? { data: body as T, atMs: Date.now() } : { error: body as ApiError };
  } catch {
    return { error: { code: "DISCONNECTED", message: "Run the command again, and open the new URL that it prints." } };
  }
}

/**
 * Polls a route. With `version`, it reloads only after that has changed, and at most once per interval.
 * The previous response stays on display while new parameters load, so that controls keep their focus.
 */
export function useApi<Name extends keyof Responses>(
  name: Name,
  params: Params = {},
  { intervalMs = 1_000, version }: { intervalMs?: number; version?: string } = {},
): Resource<Responses[Name]> {
  const url = withQuery(`api/${name}`, params);
  const [resource, setResource] = useState<Resource<Responses[Name]>>({});
  const wanted = useRef(version);
  wanted.current = version;
  useVisibleEffect(
    (signal) => {
      let loaded: string | undefined;
      let timer: number | undefined;
      const poll = async () => {
        const dueMs = performance.now() + intervalMs;
        if (loaded === undefined || loaded !== wanted.current) {
          loaded = wanted.current;
          const result = await request<Responses[Name]>(url, signal);
          if (signal.aborted) return;
          setResource((previous) => (result.error ? { ...previous, ...result } : result));
        }
        timer = setTimeout(() => void poll(), dueMs - performance.now());
      };
      signal.onabort = () => clearTimeout(timer);
      void poll();
    },
    [url],
  );
  return resource;
}

/** Watches a prefix, if one is given. Returns undefined until the watch has begun. */
export function useWatch(prefix: string | undefined): WatchUpdate | undefined {
  const [update, setUpdate] = useState<WatchUpdate | undefined>(undefined);
  useVisibleEffect(
    (signal) => {
      setUpdate(undefined);
      if (prefix === undefined) return;
      const source = new EventSource(withQuery("api/watch", { prefix }));
      source.onmessage = ({ data }: MessageEvent<string>) => {
        const next = JSON.parse(data) as WatchUpdate;
        if (next.error !== undefined) source.close();
        setUpdate(next);
      };
      source.onerror = () => setUpdate(undefined);
      signal.onabort = () => source.close();
    },
    [prefix],
  );
  return update;
}
