/** Watches as server-sent events. An event's id is the client's position, so any gateway can resume after it. */
import { RheaError, type AtomicWatch, type Watch, type WatchEvent, type WatchOptions } from "@rhea/client";
import { Type, type Static, type TObject } from "@sinclair/typebox";
import { resumable } from "../http/connections.js";
import { EventStream } from "../http/event-stream.js";
import { shuttingDown } from "../http/exchange.js";
import { Problem, invalid } from "../http/problem.js";
import { EVENT_STREAM, defineRoute, type Call, type Exchange } from "../http/route.js";
import { KEY_FIELDS, RANGE_QUERY, bytesFields, bytesToJson, flag, queryBytes, rangeOf, text } from "./fields.js";

/** The largest transaction with the values that it replaces fits in. */
const MAX_BATCH_BYTES = 32 << 20;

const QUERY = {
  key: text("Only this key."),
  ...RANGE_QUERY,
  from: text("A list's position or an event's id. Default: now."),
  previous: flag(
    "Adds the values that were replaced. With from, the list or earlier watch must have asked for them too.",
  ),
  atomic: flag(
    "Default true: an event has whole transactions. False: it has one change, and is ordered only with those of its key.",
  ),
};

const CHANGE = Type.Object(
  {
    kind: Type.String({ enum: ["put", "delete", "expire"], description: "What happened to the key." }),
    ...KEY_FIELDS,
    ...bytesFields("value", "Of a put."),
    version: text("Of a put."),
    ...bytesFields("previous", "The replaced value, if it was asked for and there was one."),
    isPreviousOmitted: flag("The replaced value is not known, because over 16 MiB were replaced at once."),
  },
  { title: "Change" },
);

const DATA = Type.Object({ changes: Type.Optional(Type.Array(CHANGE, { description: "Oldest first." })) });

const EVENT = Type.Object(
  {
    event: Type.String({ enum: ["progress", "changes", "problem"] }),
    data: Type.String({ contentMediaType: "application/json", contentSchema: DATA }),
    id: text("The position after this event."),
  },
  {
    contentMediaType: EVENT_STREAM,
    description:
      "The event progress comes first and then as a heartbeat, with the data {}. The event problem comes last, with an error. The data of the event changes is JSON.",
  },
);

function changeToJson({ kind, key, value, version, previous, isPreviousOmitted }: WatchEvent): object {
  return {
    kind,
    ...bytesToJson("key", key),
    ...bytesToJson("value", value),
    version,
    ...bytesToJson("previous", previous),
    isPreviousOmitted,
  };
}

/** Heartbeats must not hide an outage, and another gateway may still reach the cluster. */
export function onStale({ cause }: RheaError): never {
  throw new RheaError("UNAVAILABLE", `the watch has lost contact with a region: ${RheaError.from(cause).message}`);
}

function optionsOf({ query, headers }: Call<Static<TObject<typeof QUERY>>>): WatchOptions {
  const { key, previous, atomic = true } = query;
  // A client that reconnects repeats its first URL, so the header is the newer position.
  const from = String(headers["last-event-id"] ?? "") || query.from;
  const range = (query.prefix ?? query.start ?? query.end) === undefined ? undefined : rangeOf(query);
  if ((key ?? range ?? from) === undefined || (key !== undefined && range !== undefined))
    throw invalid("give either key, or any of prefix, start and end; an empty prefix watches all keys");
  return {
    key: queryBytes(key),
    range,
    from,
    previous,
    onStale,
    ...(atomic && { atomic, maxBatchBytes: MAX_BATCH_BYTES }),
  };
}

/** Whatever makes a position useless is a 410, so that callers need only one way to recover. */
function problemOf(thrown: unknown, signal: AbortSignal): Problem {
  const problem = signal.aborted ? shuttingDown() : Problem.from(thrown);
  if (problem.code === "BATCH_TOO_LARGE")
    return new Problem(
      "COMPACTED",
      `the watch is over ${MAX_BATCH_BYTES} bytes behind: list the keys again, or resume with atomic=false`,
    );
  return problem.code === "CLUSTER_MISMATCH" ? new Problem("COMPACTED", problem.message) : problem;
}

async function forward(watch: Watch | AtomicWatch, exchange: Exchange, signal: AbortSignal): Promise<void> {
  resumable(watch.position); // while it can still be an HTTP status
  const stream = new EventStream(exchange);
  const send = (event: string, data: object): Promise<void> => stream.send(event, data, resumable(watch.position));
  const end = (error: unknown): void => {
    stream.end(problemOf(error, signal));
    watch.close();
  };
  // A heartbeat must read the position before it awaits anything. When a timer fires, every change that was taken from
  // the watch has been written. After an await that may not hold, and a caller who resumed there would miss changes.
  const beat = async (): Promise<unknown> =>
    Promise.all([stream.isBehind ? Promise.resolve() : send("progress", {}), exchange.reauthenticate()]);
  const heartbeat = setInterval(() => void beat().catch(end), exchange.config.heartbeatMs);
  try {
    await send("progress", {});
    for await (const changes of "batches" in watch ? watch.batches() : watch)
      await send("changes", { changes: [changes].flat().map(changeToJson) });
  } catch (error) {
    end(error);
  } finally {
    clearInterval(heartbeat);
  }
}

export const WATCH = defineRoute({
  operation: "watch",
  method: "GET",
  path: "/v1/watch",
  isWrite: false,
  summary: "Watch for changes",
  retry: "Safe. With Last-Event-ID, no change is lost or repeated.",
  query: QUERY,
  headers: { "Last-Event-ID": text("The id of the last complete event. It takes precedence over from.") },
  responses: {
    200: {
      description:
        "The watch has begun, unless the first event is a problem: with `Accept: text/event-stream`, a 429, 503 or 507 comes that way.",
      body: EVENT,
    },
    410: { description: "The changes after this position are gone. List the keys again." },
  },
  keys: ({ query }) => [queryBytes(query.key) ?? rangeOf(query)],
  async handle(call, exchange) {
    const signal = exchange.signal();
    try {
      // The signal closes the watch with the response.
      await forward(await call.kv.watch({ ...optionsOf(call), signal }), exchange, signal);
    } catch (error) {
      throw problemOf(error, signal);
    }
  },
});
