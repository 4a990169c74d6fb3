/** Users of a test's store, who read through client streams. Tests only. */
import { KvRequests, type Grant, type KvResponsesInit, type KvResultInit, type ReadInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { FlushQueue } from "../base/flush-queue.js";
import { ClientStream } from "../service/client-stream.js";
import { permissionsOf } from "../service/grants.js";
import { Users } from "../service/users.js";
import { REGION, type Subject } from "./test-engine.js";

/**
 * All users have `grants`: at first, to write the keys that begin with "x". `show` puts a response that is no error
 * into words.
 */
export function serveUsers({ env, engine, region }: Subject, show: (result: KvResultInit) => string) {
  const grants: Grant[] = [{ prefix: "x", access: "write" }];
  const options = {
    env,
    clusterId: 1,
    storeId: 1,
    permissionsOf: () => permissionsOf(grants),
  } as unknown as StoreEngineOptions;
  const users = new Users(engine.admission);
  const store = { engine, options, users, replies: new FlushQueue(env.scheduler) };
  /** Opens a stream with these reads; `heard` has what they are answered, in order. */
  const ask = async (reads: readonly ReadInit[], name = "ada") => {
    const heard: string[] = [];
    const caller = { clusterId: 1, role: "client", name };
    const send = ({ results = [] }: KvResponsesInit): boolean => {
      for (const result of results) heard.push(`${result.id ?? 0} ${result.error?.code ?? show(result)}`);
      return true;
    };
    const idle = (): void => undefined;
    const stream = new ClientStream({ remote: name, caller, queuedBytes: 0, listen: idle, close: idle, send }, store);
    const operations = reads.map((read, id) => ({ id, read }));
    const regions = [{ regionId: REGION, ...region.descriptor.epoch, operations }];
    stream.onMessage(KvRequests.encode({ hello: { protocolVersion: 1 }, regions }).finish());
    await env.time.settle();
    return { heard, stream, user: users.of(caller) };
  };
  return { ask, grants };
}
