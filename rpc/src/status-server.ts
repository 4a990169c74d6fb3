/**
 * Serves health, metrics and debug pages over plain HTTP, one request per connection. It avoids node:http, which parses
 * thousands of pipelined requests without yielding, because anybody may connect.
 */
import { STATUS_CODES } from "node:http";
import { createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";
import { isTokenIn } from "./auth/token-file.js";
import { ConnectionLimit } from "./limits/connection-limit.js";

export interface StatusPage {
  readonly status: number;
  /** Default `text/plain; charset=utf-8`. */
  readonly contentType?: string;
  readonly body: string;
}

/** Who may read what. */
export interface StatusAccess {
  /** Default true. */
  readonly hasDebugPages?: boolean;
  /** Has the bearer token with which `/metrics` names tenants. Another token is refused. */
  readonly metricsTokenFile?: string | undefined;
  /** Without a token file: whether `/metrics` names tenants to everybody. Default false. */
  readonly namesTenants?: boolean;
}

/** These pages expose internal state, and are served only to localhost. */
const DEBUG_PREFIX = "/debug/";

const HEAD_BYTES = 16 << 10;
const LINE_BYTES = 256;
const CONNECTIONS = 128;
const IDLE_TIMEOUT_MS = 10_000;
/** After rendering an expensive page, wait this multiple of the time it took before rendering it again. */
const COOLDOWN_RATIO = 9;

/**
 * `query` is what follows the `?`, as it came: anybody may send one, and `URLSearchParams` takes 90 ms for 32 KiB of
 * bad escapes. The routes of `/metrics` and `/debug/` always get an empty query, because requests share their results.
 * `namesTenants`: the caller may learn tenants' names and usage.
 */
type Route = (query: string, namesTenants: boolean) => Promise<StatusPage> | StatusPage;

/** Rate-limits a route. Requests that arrive during the cooldown share the next result. */
function rateLimited(route: Route): Route {
  const [open, named] = [shared(() => route("", false)), shared(() => route("", true))];
  return (_, namesTenants) => (namesTenants ? named() : open());
}

function shared(render: () => Promise<StatusPage> | StatusPage): () => Promise<StatusPage> {
  let cooldown: Promise<unknown> = Promise.resolve();
  let next: Promise<StatusPage> | undefined;
  const make = (): Promise<StatusPage> => {
    next = undefined;
    const beganMs = performance.now();
    const page = Promise.resolve().then(render);
    cooldown = Promise.allSettled([page]).then(() =>
      sleep(Math.min(1_000, COOLDOWN_RATIO * (performance.now() - beganMs)), undefined, { ref: false }),
    );
    return page;
  };
  return () => (next ??= cooldown.then(make));
}

/** Also true for `kubectl port-forward`. */
function isLoopback(address = ""): boolean {
  return /^(?:::ffff:)?127\.|^::1$/.test(address);
}

/** Reads the request's headers, and responds based on the request line and the bearer token alone. */
function serveConnection(
  socket: Socket,
  pageFor: (line: string, token: string | undefined) => Promise<StatusPage>,
): void {
  let head = "";
  const end = () => socket.destroy();
  socket.setTimeout(IDLE_TIMEOUT_MS, end).on("error", end).on("end", end);
  socket.on("data", (chunk: Buffer) => {
    head += chunk.toString("latin1", 0, HEAD_BYTES - head.length);
    if (!/\n\r?\n/.test(head) && head.length < HEAD_BYTES) return;
    socket.off("end", end).pause();
    void pageFor(head.slice(0, head.indexOf("\n")).trimEnd(), /^authorization: *bearer +(\S+)/im.exec(head)?.[1])
      .catch((error: unknown): StatusPage => ({ status: 500, body: `${RheaError.from(error).message}\n` }))
      .then(({ status, body, contentType = "text/plain; charset=utf-8" }) => {
        const fields = `content-type: ${contentType}\r\ncontent-length: ${Buffer.byteLength(body)}\r\nconnection: close`;
        socket.end(
          `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n${fields}\r\n\r\n${head.startsWith("HEAD ") ? "" : body}`,
          end,
        );
      });
  });
}

/**
 * Serves GET pages by exact path on `host:port` (port 0 picks a free one); those under /debug/ to this machine alone.
 * Unknown paths list the known ones. Throws UNAVAILABLE if the address is taken.
 */
export async function startStatusServer(
  options: StatusAccess & {
    readonly address: string;
    readonly routes: Readonly<Record<string, Route>>;
  },
): Promise<{ readonly address: string; close(): Promise<void> }> {
  const isExpensive = (path: string) => path === "/metrics" || path.startsWith(DEBUG_PREFIX);
  const routes = new Map(
    Object.entries(options.routes).map(([path, route]) => [path, isExpensive(path) ? rateLimited(route) : route]),
  );
  const pageFor = async (line: string, token: string | undefined, from: string | undefined): Promise<StatusPage> => {
    if (line.length > LINE_BYTES)
      return { status: 414, body: `a request's first line has ${LINE_BYTES} bytes at most\n` };
    const [, method, path, query = ""] = /^([A-Z]+) (\/(?!\/)[^ ?]*)(?:\?([^ ]*))? HTTP\/1\.[01]$/.exec(line) ?? [];
    if (path === undefined) return { status: 400, body: "a request begins like: GET /livez HTTP/1.1\n" };
    if (path.startsWith(DEBUG_PREFIX)) {
      if (options.hasDebugPages === false) return { status: 403, body: "off: start with --debug-pages\n" };
      if (!isLoopback(from))
        return { status: 403, body: "only from this machine: kubectl port-forward, or curl there\n" };
    }
    if (method !== "GET" && method !== "HEAD") return { status: 405, body: "only GET\n" };
    const { metricsTokenFile: file, namesTenants = false } = options;
    const hasToken = path === "/metrics" && file !== undefined && token !== undefined;
    if (hasToken && !(await isTokenIn(file, token))) return { status: 401, body: "the bearer token is wrong\n" };
    return (
      routes.get(path)?.(query, file === undefined ? namesTenants : hasToken) ?? {
        status: 404,
        body: `known: ${[...routes.keys()].join(" ")}\n`,
      }
    );
  };
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    serveConnection(socket, (line, token) => pageFor(line, token, socket.remoteAddress)),
  );
  const connections = new ConnectionLimit(CONNECTIONS);
  connections.watch(server);
  return {
    address: await listenOn(server, options.address, "the status pages"),
    close: () =>
      new Promise((resolve) => {
        server.close(() => {
          resolve();
        });
        connections.close();
      }),
  };
}
