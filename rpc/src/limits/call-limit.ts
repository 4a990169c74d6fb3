/** Stands before gRPC, for which even a refused call costs time and memory. Who opens too many calls loses the connection that they come on. */
import type { Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Server, Socket } from "node:net";
import { InvariantError } from "@rhea/common";
import { PROOF_HEADER } from "../auth/cluster-key.js";
import { SessionEnd } from "../internals/session-end.js";
import { TurnLine } from "./throttled-queue.js";

/** Calls of one owner, of all methods, the refused and unknown ones too: open ones; those that begin in one turn of the event loop; those that gRPC gets in one. */
const OWNER = { open: 3_072, perTurn: 512, servedPerTurn: 16 } as const;
/** So many calls of a connection begin in any turn: a crowd of clients that come at once is no flood. */
const FEW = 2;
/** All that anybody here reads. */
const HEADERS: ReadonlySet<string> = new Set([
  ":path",
  ":method",
  ":authority",
  "content-type",
  "grpc-timeout",
  PROOF_HEADER,
]);
const HEADER_BYTES = 1_024;

type StreamListener = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** Puts the gate before the listeners that a server has now. `onEnded` hears whose connection was ended. */
export function gateCalls(
  server: Server,
  ownerOf: (session: Http2Session) => string,
  onEnded: (owner: string, why: string) => void,
  socketOf?: (session: Http2Session) => Socket | undefined,
): void {
  const listeners = server.listeners("stream") as StreamListener[];
  const owners = new Map<string, { open: number; readonly line: TurnLine }>();
  const inThisTurn = new Map<string | Http2Session, number>();
  const ends = new WeakMap<Http2Session, SessionEnd>();
  server.on("session", (session: Http2Session) => ends.set(session, new SessionEnd(session, socketOf?.(session))));
  server.removeAllListeners("stream").on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const { session } = stream.on("error", () => undefined);
    if (session === undefined || ends.get(session)?.admits(stream) !== true) return;
    const owner = ownerOf(session);
    if (inThisTurn.size === 0) setImmediate(() => inThisTurn.clear());
    const [ofOwner, ofConnection] = [count(inThisTurn, owner), count(inThisTurn, session)];
    const own = owners.get(owner) ?? { open: 0, line: new TurnLine(OWNER.servedPerTurn) };
    owners.set(owner, own);
    const end = (why: string | undefined): void => {
      if (why === undefined) return;
      session.destroy();
      onEnded(owner, why);
    };
    const serve = (): void => end(ends.get(session)?.isCut === true ? undefined : handOn(stream, headers, listeners));
    stream.once("close", () => {
      own.line.leave(serve);
      if (--own.open === 0) owners.delete(owner);
    });
    dropOtherHeaders(headers);
    if (++own.open > OWNER.open || (ofOwner > OWNER.perTurn && ofConnection > FEW)) end("too many calls at once");
    // Answering a HEAD would reset it in the middle of a read.
    else if (headers[":method"] === "HEAD") end("a HEAD request: this port speaks gRPC");
    else own.line.run(serve);
  });
}

/** Returns what is wrong with the call, if it costs its connection. */
function handOn(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  listeners: readonly StreamListener[],
): string | undefined {
  // It was reset meanwhile: gRPC would answer it, and throw.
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

/** gRPC would make a Buffer for every comma in a binary header. A long value is emptied: a part of it would keep the whole alive. */
function dropOtherHeaders(headers: IncomingHttpHeaders): void {
  for (const [name, value = ""] of Object.entries(headers)) {
    if (!HEADERS.has(name)) Reflect.deleteProperty(headers, name);
    else if (value.length > HEADER_BYTES) headers[name] = "";
  }
}
