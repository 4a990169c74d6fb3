/** Registers what clients call: their streams, and routes for those that reach no PD. */
import type { RpcServer } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import type { FlushQueue } from "../base/flush-queue.js";
import { routeMaskOf } from "./admit.js";
import { ClientStream } from "./client-stream.js";
import { listRoutes } from "./routes.js";
import type { ServedEngine } from "./served-engine.js";
import { Users } from "./users.js";

/** Makes the Kv service of a store; the function registers it on a server. */
export function createKvService(
  engine: ServedEngine,
  options: StoreEngineOptions,
  replies: FlushQueue,
): (server: RpcServer) => void {
  const store = { engine, options, replies, users: new Users(engine.admission) };
  // A stream decodes its messages itself, bit by bit.
  const operations = { ...KvMethods.Operations, decodeRequest: (bytes: Uint8Array) => bytes };
  return (server) => {
    server.stream(operations, (stream) => stream.listen(new ClientStream(stream, store)));
    server.unary(KvMethods.Routes, async (request, { caller }) =>
      listRoutes(engine, options, request, routeMaskOf(caller, options)),
    );
  };
}
