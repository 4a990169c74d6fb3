import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { KvResponses, RouteMask, type KvResponsesInit } from "@rhea/proto";
import { FlushQueue } from "../base/flush-queue.js";
import { open } from "../testing/test-engine.js";
import { ResponseQueue } from "./response-queue.js";
import { Users } from "./users.js";

describe("a routing error for a user", () => {
  it("names no boundary outside its grants", async () => {
    const { env, engine } = await open();
    const bounds = ["a/hidden", "b/hidden", "own/m", "z/hidden"].map((key) => Buffer.from(key));
    const epoch = { confVer: 1, version: 1 };
    const currentRegions = bounds
      .slice(1)
      .map((endKey, at) => ({ regionId: at + 1, startKey: bounds[at]!, endKey, epoch, peers: [] }));
    const shown: string[] = [];
    const send = ({ results = [] }: KvResponsesInit): boolean => {
      for (const { startKey, endKey } of results[0]?.error?.currentRegions ?? [])
        shown.push([startKey, endKey].join(" "));
      return true;
    };
    const wire = { remote: "ada", queuedBytes: 0, listen: () => undefined, close: () => undefined, send };
    const mask = () => new RouteMask([{ start: "own/", end: "own0" }]);
    const user = new Users(engine.admission).of();
    const responses = new ResponseQueue(wire, user, new FlushQueue(env.scheduler), engine, env.scheduler, mask);
    responses.error(1, new RheaError("EPOCH_NOT_MATCH", "moved", { details: { currentRegions } }));
    await env.time.settle();
    assert.deepEqual(shown, ["own/ own/m", "own/m own0"]);
  });
});

describe("the answers for a client that takes none", () => {
  it("keep 64 MiB of the regions that errors name, and the errors without them from there on", async () => {
    const { env, engine } = await open();
    const key = Buffer.alloc(4_096);
    const region = { regionId: 1, startKey: key, endKey: key, epoch: { confVer: 1, version: 1 }, peers: [] };
    const error = new RheaError("EPOCH_NOT_MATCH", "moved", { details: { currentRegions: [region] } });
    const codes: unknown[] = [];
    const wire = {
      remote: "mallory",
      queuedBytes: 0,
      listen: () => undefined,
      close: () => undefined,
      send({ results = [] }: KvResponsesInit): boolean {
        for (const result of results) {
          codes.push(result.error?.code);
          wire.queuedBytes += 2 * key.length * (result.error?.currentRegions?.length ?? 0);
        }
        return false;
      },
    };
    const user = new Users(engine.admission).of();
    const responses = new ResponseQueue(
      wire,
      user,
      new FlushQueue(env.scheduler),
      engine,
      env.scheduler,
      () => undefined,
    );
    for (let id = 0; id < 10_000; id++) responses.error(id, error);
    await env.time.settle();
    assert.deepEqual([codes.length, new Set(codes)], [10_000, new Set(["EPOCH_NOT_MATCH"])]);
    assert.equal(Math.round(wire.queuedBytes / 2 ** 20), 64);
  });

  const value = Buffer.alloc(1 << 20);
  for (const [kind, read] of Object.entries({
    get: { value },
    scan: { entries: [{ value }] },
    watch: { changes: { changes: [{ value }] } },
    "watch with previous values": { changes: { changes: [{ previous: value }] } },
  })) {
    it(`keep 64 MiB of what a ${kind} has read, in messages that can be received`, async () => {
      const { env, engine } = await open();
      let largest = 0;
      const idle = (): void => undefined;
      const send = (message: KvResponsesInit): boolean => {
        const { length } = KvResponses.encode(message).finish();
        largest = Math.max(largest, length);
        wire.queuedBytes += length;
        return false;
      };
      const wire = { remote: "mallory", queuedBytes: 0, listen: idle, close: idle, send };
      const user = new Users(engine.admission).of();
      const responses = new ResponseQueue(
        wire,
        user,
        new FlushQueue(env.scheduler),
        engine,
        env.scheduler,
        () => undefined,
      );
      for (let id = 0; id < 100; id++) responses.read(id, read);
      await env.time.settle();
      assert.ok(wire.queuedBytes < 66 << 20 && largest < 2 << 20, `${wire.queuedBytes} bytes, ${largest} in one`);
    });
  }
});
