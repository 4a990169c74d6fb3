/**
 * Limits new HTTP/2 streams per caller ("owner") before grpc-js sees them, since even a refused call is costly there.
 * Exceeding a limit closes the connection.
 */
import type { Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Server, Socket } from "node:net";
import { InvariantError } from "@rhea/common";
import { AUTHOR_HEADER } from "../auth/author.js";
import { PROOF_HEADER } from "../auth/cluster-key.js";
import { SessionEnd } from "../internals/session-end.js";
import { OWNER_CALLS } from "./call-flow.js";
import { ThrottledQueue } from "./throttled-queue.js";

/**
 * Per owner, including refused and unknown calls: open calls, and per event-loop iteration, new calls and calls passed
 * to grpc-js. A busy caller gets SERVER_BUSY before it loses its connection.
 */
const OWNER = { open: OWNER_CALLS + 1_024, perIteration: 512, servedPerIteration: 16 } as const;
/**
 * Each connection may always start this many calls per iteration, so that many clients reconnecting together are not
 * taken for a flood.
 */
const CONNECTION_BURST = 2;
/** The only headers that the server reads. */
const HEADERS: ReadonlySet<string> = new Set([
  ":path",
  ":method",
  ":authority",
  "content-type",
  "grpc-timeout",
  PROOF_HEADER,
  AUTHOR_HEADER,
]);
const HEADER_BYTES = 1_024;

type StreamListener = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** Wraps the server's current "stream" listeners. `onEnded` reports each connection that is closed. */
export function limitCalls(
  server: Server,
  ownerOf: (session: Http2Session) => string,
  onEnded: (owner: string, why: string) => void,
  socketOf?: (session: Http2Session) => Socket | undefined,
): void {
  const listeners = server.listeners("stream") as StreamListener[];
  const owners = new Map<string, { open: number; readonly queue: ThrottledQueue }>();
  const inThisIteration = new Map<string | Http2Session, number>();
  const ends = new WeakMap<Http2Session, SessionEnd>();
  server.on("session", (session: Http2Session) => ends.set(session, new SessionEnd(session, socketOf?.(session))));
  server.removeAllListeners("stream").on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const { session } = stream.on("error", () => undefined);
    if (session === undefined || ends.get(session)?.admits(stream) !== true) return;
    const owner = ownerOf(session);
    if (inThisIteration.size === 0) setImmediate(() => inThisIteration.clear());
    const [ofOwner, ofConnection] = [count(inThisIteration, owner), count(inThisIteration, session)];
    const own = owners.get(owner) ?? { open: 0, queue: new ThrottledQueue(OWNER.servedPerIteration) };
    owners.set(owner, own);
    const end = (why: string | undefined): void => {
      if (why === undefined) return;
      session.destroy();
      onEnded(owner, why);
    };
    const serve = (): void =>
      end(ends.get(session)?.isDestroying === true ? undefined : forward(stream, headers, listeners));
    stream.once("close", () => {
      own.queue.leave(serve);
      if (--own.open === 0) owners.delete(owner);
    });
    dropOtherHeaders(headers);
    if (++own.open > OWNER.open || (ofOwner > OWNER.perIteration && ofConnection > CONNECTION_BURST))
      end("too many calls at once");
    // Responding to a HEAD request would reset its stream in the middle of a read (see `session-end.ts`).
    else if (headers[":method"] === "HEAD") end("a HEAD request: this port speaks gRPC");
    else own.queue.run(serve);
  });
}

/** Passes a stream to grpc-js. Returns a reason if the connection must be closed. */
function forward(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  listeners: readonly StreamListener[],
): string | undefined {
  // The stream was reset while queued, and grpc-js would throw when responding.
  if (stream.destroyed || stream.closed) return undefined;
  try {
    for (const listener of listeners) listener(stream, headers);
    return undefined;
  } catch (error) {
    if (error instanceof InvariantError) throw error;
    return String(error);
  }
}

function count<Key>(counts: Map<Key, number>, key: Key): number {
  const sum = (counts.get(key) ?? 0) + 1;
  counts.set(key, sum);
  return sum;
}

/**
 * grpc-js allocates a Buffer per comma in a binary header. A long value is emptied, because a slice would retain the
 * whole string.
 */
function dropOtherHeaders(headers: IncomingHttpHeaders): void {
  for (const [name, value = ""] of Object.entries(headers)) {
    if (!HEADERS.has(name)) Reflect.deleteProperty(headers, name);
    else if (value.length > HEADER_BYTES) headers[name] = "";
  }
}
