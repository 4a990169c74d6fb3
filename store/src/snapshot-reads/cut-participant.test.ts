import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { CommandKind, ReadLockRequest, ReadLockStep, toBytes } from "@rhea/proto";
import { STORE_METRICS } from "../status/metrics.js";
import { VirtualStores } from "../testing/virtual-stores.js";
import { CutParticipant } from "./cut-participant.js";

const { READ_LOCK_TRY, READ_LOCK_WAIT, READ_LOCK_STAMP } = ReadLockStep;

/** Cut "first" has locked [a, m) on store 1, for 300 ms. */
async function locked(leaseMs = 300) {
  const stores = await new VirtualStores().begin();
  await stores.lead(1, 1);
  const [region, engine, leader] = [stores.replica(1, 1), stores.engine(1), await stores.leader(1)];
  const participant = new CutParticipant(stores.time.scheduler, new Map([[1, region]]), engine.pins);
  const parts = [
    { regionId: 1, version: region.descriptor.epoch.version, key: fromLatin1("a"), endKey: fromLatin1("m") },
  ];
  const send = (id: string, step: ReadLockStep) =>
    participant.handle(ReadLockRequest.decode(toBytes(ReadLockRequest, { id, step, parts, leaseMs, pin: true })));
  const isOk = async (id: string, step: ReadLockStep) => (await stores.time.finish(send(id, step))).ok === true;
  const put = (key: string) =>
    leader.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1(key), value: fromLatin1("v") });
  const pins = () => STORE_METRICS.find(({ name }) => name === "rhea_store_read_pins")!.read({ engine } as never);
  assert.ok(await isOk("first", READ_LOCK_TRY));
  return { stores, time: stores.time, send, isOk, put, pins };
}

describe("the read locks of a cut @slow", () => {
  it("delay neither reads, nor other cuts, nor writes to other keys", async () => {
    const { stores, time, isOk, put, pins } = await locked();
    await time.finish(put("z"));
    assert.equal(await stores.get(1, "b"), undefined);
    assert.ok(await isOk("second", READ_LOCK_TRY));
    assert.deepEqual([await isOk("first", READ_LOCK_STAMP), pins()], [true, 1]);
  });

  it("take turns with writes", async () => {
    const { time, send, isOk, put } = await locked();
    const order: string[] = [];
    void put("b").then(() => order.push("early write"));
    assert.equal(await isOk("impatient", READ_LOCK_TRY), false);
    void send("second", READ_LOCK_WAIT).then(() => order.push("lock"));
    const late = put("b").then(() => order.push("late write"));
    await time.advance(50);
    assert.deepEqual([order.length, await isOk("first", READ_LOCK_STAMP)], [0, true]);
    await time.advance(50);
    assert.deepEqual(order, ["early write", "lock"]);
    assert.ok(await isOk("second", READ_LOCK_STAMP));
    await time.finish(late);
  });

  it("end with their lease if the coordinator is gone", async () => {
    const { time, isOk, put } = await locked();
    await time.finish(put("b"));
    assert.equal(await isOk("first", READ_LOCK_STAMP), false);
  });

  it("give no stamp if another leader has written the keys", async () => {
    const { stores, isOk, pins } = await locked(60_000);
    await stores.lead(1, 2);
    await stores.put(1, "b", "v");
    assert.deepEqual([await isOk("first", READ_LOCK_STAMP), pins()], [false, 0]);
  });
});
