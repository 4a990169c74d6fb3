/** Watches as server-sent events. An event's id is the client's position, so any gateway can resume after it. */
import type { WatchOptions } from "@rhea/client";
import { Type, type Static, type TObject } from "@sinclair/typebox";
import { shuttingDown } from "../http/exchange.js";
import { Problem, invalid } from "../http/problem.js";
import { EVENT_STREAM, defineRoute, type Call } from "../http/route.js";
import { KEY_FIELDS, RANGE_QUERY, bytesFields, flag, queryBytes, rangeOf, text } from "./fields.js";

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

function optionsOf({ query, headers }: Call<Static<TObject<typeof QUERY>>>): WatchOptions {
  const { key, previous, atomic = true } = query;
  // A client that reconnects repeats its first URL, so the header is the newer position.
  const from = String(headers["last-event-id"] ?? "") || query.from;
  const range = (query.prefix ?? query.start ?? query.end) === undefined ? undefined : rangeOf(query);
  if ((key ?? range ?? from) === undefined || (key !== undefined && range !== undefined))
    throw invalid("give either key, or any of prefix, start and end; an empty prefix watches all keys");
  return { key: queryBytes(key), range, from, previous, atomic };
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
        "The watch has begun, unless the first event is a problem: with `Accept: text/event-stream`, a retryable problem comes that way.",
      body: EVENT,
    },
    410: { description: "The changes after this position are gone. List the keys again." },
  },
  keys: ({ query }) => [queryBytes(query.key) ?? rangeOf(query)],
  async handle(call, exchange) {
    try {
      await exchange.reply.server.watches.serve(call.kv, optionsOf(call), exchange);
    } catch (error) {
      const problem = Problem.from(error);
      if (problem.code === "CANCELLED") throw shuttingDown();
      // Whatever makes a position useless is a 410, so that callers need only one way to recover.
      throw problem.code === "CLUSTER_MISMATCH" ? new Problem("COMPACTED", problem.message) : problem;
    }
  },
});
