/** Reads and writes of one key. */
import { Problem } from "../http/problem.js";
import { defineRoute } from "../http/route.js";

const path = "/v1/kv/{key}";

export const KEY_ROUTES = [
  defineRoute({
    operation: "get",
    method: "GET",
    path,
    isWrite: false,
    keys: ({ key }) => [key],
    async handle({ kv, key }, reply) {
      const entry = await kv.getEntry(key);
      if (entry === undefined) throw new Problem("NOT_FOUND", "the key does not exist");
      reply.header("etag", `"${entry.version}"`);
      return entry.value;
    },
  }),
  defineRoute({
    operation: "put",
    method: "PUT",
    path,
    isWrite: true,
    keys: ({ key }) => [key],
    async handle({ kv, key, body }, reply) {
      await kv.put(key, Buffer.isBuffer(body) ? body : "");
      reply.code(204);
    },
  }),
  defineRoute({
    operation: "delete",
    method: "DELETE",
    path,
    isWrite: true,
    keys: ({ key }) => [key],
    async handle({ kv, key }, reply) {
      await kv.delete(key);
      reply.code(204);
    },
  }),
];
