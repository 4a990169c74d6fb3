import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import type { Answer, Request } from "../testing/api.js";
import type { TestCall } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const COMPACTED = "11 etcdserver: mvcc: required revision has been compacted";
const KEYS = keysUpTo(600);
const VALUE = "v".repeat(8_000);

/** A keyspace with 8 kB for each key, whose rows are no longer in memory. */
async function filled(keys = KEYS): Promise<Rig> {
  const rig = await Rig.start();
  await rig.at(1).fill(keys, VALUE);
  await rig.time.advance(5_000);
  return rig;
}

const chunksOf = ({ responses }: TestCall<"RangeStream">) => responses.map(({ rangeResponse = {} }) => rangeResponse);

async function merged(call: TestCall<"RangeStream">): Promise<Answer<"Range">> {
  const { error } = await call.answer();
  if (error !== undefined) return { error };
  const chunks = chunksOf(call);
  for (const chunk of chunks.slice(0, -1)) assert.deepEqual(Object.keys(chunk), ["kvs"]);
  // kube-apiserver takes the key to continue from out of the last chunk.
  assert.ok(chunks.length === 1 || chunks.at(-1)?.kvs !== undefined);
  const kvs = chunks.flatMap((chunk) => chunk.kvs ?? []);
  return { ...chunks.at(-1), ...(kvs.length > 0 && { kvs }) };
}

/** A list of all keys whose client has stopped reading. */
async function stalled(rig: Rig, storeId: number, token?: string): Promise<TestCall<"RangeStream">> {
  const call = rig.at(storeId).begin("RangeStream", ALL, { readMs: Infinity, token });
  await rig.time.advance(500);
  assert.ok(call.responses.length > 0 && call.status === undefined);
  return call;
}

describe("RangeStream", () => {
  it("merges into the response of a Range, locally and through a store without a replica @slow", async () => {
    const rig = await Rig.start();
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    await rig.at(1).fill(KEYS, "v".repeat(300));
    await rig.at(1).must("Put", { key: "k00250", value: "v".repeat(300_000) });
    await rig.at(1).must("DeleteRange", { key: "k00300", rangeEnd: "k00590" });
    await rig.at(1).must("Compact", { revision: 3 });
    await rig.time.advance(5_000);
    for (let round = 0; round < 80; round++) {
      const request: Request<"Range"> = {
        key: random.pick(["\0", "\0", "", random.pick(KEYS)]),
        rangeEnd: random.pick(["\0", "\0", "", random.pick(KEYS)]),
        limit: random.pick([0, 0, -1, 1, 255, 310, 600, random.int(600)]),
        revision: random.pick([0, random.int(11)]),
        keysOnly: random.chance(0.3),
        countOnly: random.chance(0.1),
        sortOrder: random.int(2),
      };
      const caller = rig.at(1 + random.int(4));
      assert.deepEqual(await merged(caller.begin("RangeStream", request)), await caller.ask("Range", request));
    }
  });

  it("refuses other orders and revision filters", async () => {
    const caller = (await Rig.start()).at(2);
    for (const more of [{ sortOrder: 2 }, { sortTarget: 3 }, { sortOrder: 1, sortTarget: 1 }, { minModRevision: 1 }])
      assert.match((await caller.ask("RangeStream", { ...ALL, ...more })).error ?? "", /^12 RangeStream does not/);
  });

  for (const storeId of [1, 4])
    it(`waits for a slow client at store ${storeId} in bounded memory, and stays at its revision @slow`, async () => {
      const rig = await filled(keysUpTo(2_500)); // five times the bound on memory
      const before = await rig.at(1).must("Range", ALL);
      const call = await stalled(rig, storeId);
      const { responses } = rig.peer(1).replica.tenant.budgets;
      assert.ok(call.receivedBytes < 2 << 20 && responses.usedBytes > 0 && responses.usedBytes < 4 << 20);
      await rig.at(1).must("DeleteRange", { key: "k00500", rangeEnd: "\0" });
      await rig.at(1).fill(["k00499", "k00499a"]);
      await rig.at(1).must("Compact", { revision: before.header?.revision, physical: true });
      call.readOn();
      assert.deepEqual(await merged(call), before);
      assert.equal(responses.usedBytes, 0);
    });

  it("frees its memory when it is cancelled @slow", async () => {
    const rig = await filled();
    (await stalled(rig, 1)).cancel();
    await rig.time.advance(100);
    const { calls, tenant } = rig.peer(1).replica;
    assert.deepEqual([calls.size, tenant.memory.usedBytes], [0, 0]);
  });

  it("ends between two messages once its revision is compacted, having skipped no key @slow", async () => {
    const rig = await filled();
    const call = await stalled(rig, 1);
    const { header } = await rig.at(1).must("DeleteRange", ALL);
    await rig.at(1).must("Compact", { revision: header?.revision, physical: true });
    call.readOn();
    assert.equal((await call.answer()).error, COMPACTED);
    const keys = chunksOf(call).flatMap(({ kvs = [] }) => kvs.map(({ key }) => key));
    assert.deepEqual(keys, KEYS.slice(0, keys.length));
    assert.equal(call.partialBytes, 0);
  });

  it("restarts at the present if it is compacted before its first message, unless it names a revision", async () => {
    const rig = await Rig.start();
    const caller = rig.at(1);
    await caller.must("Put", { key: "k", value: "old" });
    const { backlog } = rig.peer(1).replica;
    let slots = 1;
    while (backlog.acquireRangeSlot() === undefined) slots++;
    const [present, past] = [caller.begin("RangeStream", ALL), caller.begin("RangeStream", { ...ALL, revision: 2 })];
    await rig.time.advance(100);
    await caller.must("Put", { key: "k", value: "new" });
    await caller.must("Compact", { revision: 3, physical: true });
    while (slots-- > 0) backlog.releaseRangeSlot();
    assert.equal((await merged(present)).kvs?.[0]?.value, "new");
    assert.deepEqual(await merged(past), { error: COMPACTED });
  });

  it("ends when its user loses the permission @slow", async () => {
    const rig = await filled();
    const caller = rig.at(1);
    for (const name of ["root", "ada"]) {
      await caller.must("UserAdd", { name, password: "p" });
      await caller.must("RoleAdd", { name });
      await caller.must("UserGrantRole", { user: name, role: name });
    }
    await caller.must("RoleGrantPermission", { name: "ada", perm: ALL });
    await caller.must("AuthEnable", {});
    const logIn = async (name: string) => (await caller.must("Authenticate", { name, password: "p" })).token;
    const call = await stalled(rig, 1, await logIn("ada"));
    await caller.must("RoleRevokePermission", { role: "ada", ...ALL }, { token: await logIn("root") });
    call.readOn();
    assert.equal((await call.answer()).error, "7 etcdserver: permission denied");
    assert.ok(call.receivedBytes < 2 << 20);
  });

  it("is promised by the version only once all stores serve it", async () => {
    const rig = await Rig.start();
    assert.equal((await rig.at(4).must("Status", {})).version, "3.7.0");
    rig.featureLevel = 14;
    assert.equal((await rig.at(4).must("Status", {})).version, "3.6.0");
  });
});
