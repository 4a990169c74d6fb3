import assert from "node:assert/strict";
import { REGION, leave, openBeside, put, settled } from "../testing/test-engine.js";
import { createStoreMeasure } from "./store-stats.js";

/** Store 1, whose peer has applied its own removal; store 2 says what is in `answers`. */
async function leaving() {
  const subject = await openBeside({ stores: [1, 2] });
  const { env, engine, region, answers } = subject;
  await put(subject, "a", "1");
  await leave(subject);
  const measure = createStoreMeasure({ ...env, engine, dataDirectory: "data", usedSize: () => 0 });
  const look = async () => {
    const { peers, isEmpty } = await settled(env, measure());
    return { peers: peers?.count, isEmpty };
  };
  return { ...subject, look, goOn: () => answers.set(2, [region.descriptor]) };
}

describe("what a store says that it holds", () => {
  it("counts a removed peer for as long as it keeps its vote; what is kept of it is something too", async () => {
    const { env, engine, look, goOn } = await leaving();
    await env.time.advance(5_000);
    assert.deepEqual(await look(), { peers: 1, isEmpty: false });
    goOn();
    await env.time.advance(10_000);
    assert.deepEqual(await look(), { peers: 0, isEmpty: false });
    await settled(env, engine.retained.drop(1));
    await env.time.settle();
    assert.deepEqual(await look(), { peers: 0, isEmpty: true });
  });

  it("has the size of what is kept, which the disk will get back", async () => {
    const { env, engine, goOn } = await leaving();
    goOn();
    await env.time.advance(15_000);
    const measure = createStoreMeasure({ ...env, engine, dataDirectory: "data", usedSize: () => 0 });
    assert.ok(((await settled(env, measure())).keptSize ?? 0) > 0);
  });

  it("reports the last traffic of a replica that has left, once", async () => {
    const subject = await openBeside({ stores: [1, 2] });
    const { env, engine, region, answers } = subject;
    await put(subject, "a", "1");
    const measure = createStoreMeasure({ ...env, engine, dataDirectory: "data", usedSize: () => 0 });
    await put(subject, "b", "2");
    await leave(subject);
    answers.set(2, [region.descriptor]);
    await env.time.advance(15_000);
    const { keysWritten, bytesWritten } = await settled(env, measure());
    assert.deepEqual([engine.region(REGION), keysWritten, bytesWritten], [undefined, 1, 17]);
    assert.equal((await settled(env, measure())).keysWritten, 0);
  });

  it("has a peer whose end is not on disk yet: its data are not among those that are kept", async () => {
    const { env, engine, look, goOn } = await leaving();
    const destroyGroup = engine.host.destroyGroup.bind(engine.host);
    let write: () => void = () => undefined;
    engine.host.destroyGroup = async (...end) => {
      await new Promise<void>((resolve) => (write = resolve));
      await destroyGroup(...end);
    };
    goOn();
    await env.time.advance(1_100);
    assert.deepEqual([engine.region(REGION), engine.retained.list().length], [undefined, 0]);
    assert.deepEqual(await look(), { peers: 1, isEmpty: false });
    write();
    await env.time.settle();
    assert.deepEqual(await look(), { peers: 0, isEmpty: false });
  });
});
