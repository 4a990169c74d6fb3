import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { encodeEnvelope } from "../format/value-envelope.js";
import { TestCluster } from "../env-node/testing/test-cluster.js";
import { writeRows } from "../testing/kv-rows.js";

const bytes = (text: string): Buffer => Buffer.from(text);

for (const kind of ["leveldb", "memory"] as const) {
  describe(`comparing replicas (${kind})`, function () {
    this.timeout(60_000);
    let cluster: TestCluster;
    beforeEach(async () => {
      cluster = new TestCluster(kind);
      for (const storeId of [1, 2, 3]) await cluster.start(storeId);
    });
    afterEach(() => cluster.destroy());

    const compare = () =>
      cluster.until("a comparison", async () => {
        const leader = await cluster.leader(2);
        const { storeId = 0 } = leader.descriptor.peers.find(({ peerId }) => peerId === leader.peerId) ?? {};
        return cluster.engine(storeId).comparisons.compare(2);
      });
    /** Writes below the region, as a bug or an older disk would. */
    const plant = async (storeId: number, key: string, value: Buffer) => {
      const kv = cluster.kv(storeId);
      await cluster.until(`${key} is in the engine`, () => kv.get(key));
      await writeRows(kv, { [key]: value });
    };
    const storeOfLeader = async (): Promise<number> => (await cluster.leader(2)).leader?.storeId ?? 0;

    it("finds nothing where nothing is wrong, whatever the commands were @slow", async () => {
      for (let i = 0; i < 30; i++) await cluster.put(2, `k${i}`, `v${i}`);
      const session = { clientId: Buffer.alloc(16, 9), seq: 1, lowestOutstanding: 1, issuedAt: 1 };
      const leader = await cluster.leader(2);
      await leader.execute({ kind: CommandKind.CMD_GET_SEQUENCE, key: bytes("s"), step: 5, ...session });
      await leader.execute({ kind: CommandKind.CMD_DELETE_RANGE, key: bytes("k1"), endKey: bytes("k2") });
      const { verdict, replicas, rows } = await compare();
      assert.deepEqual([verdict, replicas.map(({ state }) => state), rows], ["equal", ["equal", "equal", "equal"], 22]);
    });

    it("joins a running comparison, but follows it with a later one if unthrottled @slow", async () => {
      const [running, joined, unthrottled] = await cluster.until("three comparisons", async () => {
        const { comparisons } = cluster.engine(await storeOfLeader());
        return Promise.all([comparisons.compare(2), comparisons.compare(2), comparisons.compare(2, true)]);
      });
      assert.equal(joined, running);
      assert.ok(unthrottled.position.index > running.position.index);
      assert.deepEqual([running.verdict, unthrottled.verdict], ["equal", "equal"]);
    });

    for (const [whom, isLeader] of [
      ["a follower", false],
      ["the leader", true],
    ] as const) {
      it(`quarantines ${whom} that holds another value, for good, and nobody else @slow`, async () => {
        for (let i = 0; i < 10; i++) await cluster.put(2, `k${i}`, `v${i}`);
        const first = await storeOfLeader();
        const odd = isLeader ? first : (first % 3) + 1;
        await plant(odd, "dk5", encodeEnvelope("dk5", bytes("other"), 6));
        const { verdict, replicas } = await compare();
        assert.equal(verdict, "replaced");
        const accused = replicas.filter(({ state }) => state !== "equal");
        assert.deepEqual(
          accused.map(({ storeId, state }) => [storeId, state]),
          [[odd, "differs"]],
        );
        assert.match(accused[0]?.message ?? "", /^other values than store \d$/);
        const fault = await cluster.until("the quarantine", () => cluster.engine(odd).faults()[0]);
        assert.match(fault.error.message, /region 2: quarantined.*other values/);
        await cluster.put(2, "after", "1");
        await cluster.stop(odd);
        await cluster.start(odd);
        assert.match(cluster.engine(odd).faults()[0]?.error.message ?? "", /quarantined.*other values/);
        const others = [1, 2, 3].filter((storeId) => storeId !== odd);
        assert.deepEqual(
          others.flatMap((storeId) => cluster.engine(storeId).faults()),
          [],
        );
      });
    }

    it("quarantines who holds a damaged value, and nobody while that would cost the quorum @slow", async () => {
      await cluster.put(2, "a", "1");
      const leader = await storeOfLeader();
      const [odd, away] = [(leader % 3) + 1, ((leader + 1) % 3) + 1];
      const damaged = encodeEnvelope("da", bytes("1"), 1);
      damaged[damaged.length - 1] = 0;
      await cluster.until(
        "the write everywhere",
        () =>
          [1, 2, 3].every((storeId) => cluster.engine(storeId).region(2)?.getLocal(bytes("a")) !== undefined) ||
          undefined,
      );
      await cluster.stop(away);
      await plant(odd, "da", damaged);
      const open = await compare();
      assert.equal(open.verdict, "disputed");
      assert.deepEqual(cluster.engine(odd).faults(), []);
      // Leadership may have moved to the odd one, and back.
      const disputes = [leader, odd].flatMap((storeId) => cluster.engine(storeId).comparisons.disputes());
      assert.match(disputes[0]?.message ?? "", /value of a key .* checksum/);
      await cluster.start(away);
      await cluster.until("a comparison of all", async () =>
        (await compare()).verdict === "replaced" ? true : undefined,
      );
      await cluster.until("the quarantine", () => cluster.engine(odd).faults()[0]);
    });
  });
}
