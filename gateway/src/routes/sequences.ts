/** Sequences, which have a namespace of their own. */
import { Type } from "@sinclair/typebox";
import { defineRoute, type Call } from "../http/route.js";
import { KEY_QUERY } from "./fields.js";

const ON_SEQUENCE = { path: "/v1/sequences/{key}", query: KEY_QUERY, keys: ({ key }: Call) => [key] };

const BLOCK = Type.Object({
  start: Type.Integer({ format: "int64", description: "The first number. A sequence begins at 0." }),
  end: Type.Integer({ format: "int64", description: "One more than the last number. It never exceeds 2^53 - 1." }),
});
const NEXT = Type.Object({
  next: Type.Integer({ format: "int64", description: "The number that will be taken next." }),
});

export const SEQUENCE_ROUTES = [
  defineRoute({
    ...ON_SEQUENCE,
    operation: "getSequence",
    method: "POST",
    isWrite: true,
    summary: "Take numbers from a sequence",
    retry: "Safe, but it may leave a gap.",
    query: {
      step: Type.Optional(
        Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER, description: "How many; default 1." }),
      ),
      ...KEY_QUERY,
    },
    responses: {
      200: { description: "No other caller gets these numbers.", body: BLOCK },
      409: { description: "The sequence has fewer numbers left." },
    },
    handle: ({ kv, key, query, once, traceparent }) => kv.getSequence(key, query.step, { ...once, traceparent }),
  }),
  defineRoute({
    ...ON_SEQUENCE,
    operation: "getLatestSequence",
    method: "GET",
    isWrite: false,
    summary: "Read a sequence",
    retry: "Safe.",
    responses: { 200: { description: "Also for a sequence that was never used.", body: NEXT } },
    handle: async ({ kv, key }) => ({ next: await kv.getLatestSequence(key) }),
  }),
  defineRoute({
    ...ON_SEQUENCE,
    operation: "resetSequence",
    method: "DELETE",
    isWrite: true,
    summary: "Reset a sequence",
    retry: "Not safe while others take numbers, which would be given out again.",
    responses: { 204: { description: "It restarts at 0." } },
    async handle({ kv, key, once, traceparent }, { head }) {
      await kv.resetSequence(key, { ...once, traceparent });
      head.code(204);
    },
  }),
];
