import assert from "node:assert/strict";
import { toLatin1 } from "@rhea/common";
import { CommandKind, KvMethods, ReadKind, type ChangeMark, type CommandInit } from "@rhea/proto";
import { bytes, refused } from "../testing/test-engine.js";
import { VirtualStores } from "../testing/virtual-stores.js";

const HOUR_MS = 3_600_000;

describe("what two regions held, after their merge", function () {
  this.timeout(60_000);

  /** Store 4 gets the region in a snapshot, and leads it. */
  async function moveLead(stores: VirtualStores, regionId: number): Promise<void> {
    await stores.start(4);
    await stores.at(regionId, (leader) => leader.addPeer({ peerId: 94, storeId: 4, role: "voter" }));
    await stores.time.advance(2_000);
    await stores.lead(regionId, 4);
  }

  for (const [ahead, behind] of [
    [1, 2],
    [2, 1],
  ] as const) {
    it(`expires neither early nor late, and never comes back, where the time of region ${ahead} is an hour ahead @slow`, async () => {
      const stores = await new VirtualStores().begin("m");
      stores.replica(ahead, 1).beginEntry(stores.replica(behind, 1).time.now() + HOUR_MS, true);
      const lock = (key: string, who: number): CommandInit => ({
        kind: CommandKind.CMD_LOCK,
        key: bytes(key),
        lock: { acquirer: Buffer.alloc(16, who), claim: 1, leaseMs: 20_000 },
      });
      const tokens: number[] = [];
      for (const [regionId, side] of [
        [1, "a"],
        [2, "n"],
      ] as const) {
        for (let i = 0; i < 5 * regionId; i++) await stores.put(regionId, `${side}-long`, "v", { ttlMs: 20_000 });
        tokens.push((await stores.execute(regionId, lock(side, 1))).revision);
        await stores.put(regionId, `${side}-short`, "v", { ttlMs: 5 });
        await stores.time.advance(10);
        assert.equal(await stores.get(regionId, `${side}-short`), undefined);
      }
      await stores.merge(1, 2);
      await stores.verify(1);
      const both = <T>(ask: (side: string) => Promise<T>) => ask("a").then(async (left) => [left, await ask("n")]);
      assert.deepEqual(await both((side) => stores.get(1, `${side}-short`)), [undefined, undefined]);
      await stores.time.advance(19_000);
      assert.deepEqual(await both((side) => stores.get(1, `${side}-long`)), ["v", "v"]);
      for (const { applied, lockOwner } of await both((side) => stores.execute(1, lock(side, 2))))
        assert.ok(
          !applied && lockOwner!.remainingMs > 0 && lockOwner!.remainingMs < 1_200,
          `${lockOwner?.remainingMs} ms`,
        );
      await stores.time.advance(1_300);
      assert.deepEqual(await both((side) => stores.get(1, `${side}-long`)), [undefined, undefined]);
      for (const { applied, revision } of await both((side) => stores.execute(1, lock(side, 2))))
        assert.ok(applied && revision > Math.max(...tokens));
    });
  }

  it("counts in the merged region's size", async () => {
    const stores = await new VirtualStores().begin("m");
    await stores.put(1, "a", "x".repeat(1_000));
    await stores.put(2, "n", "x".repeat(5_000));
    await stores.time.advance(2_000); // both are measured
    await stores.merge(1, 2);
    await stores.becomes("1[,)");
    const { bytes: approximateSize, keys: approximateKeys } = stores.replica(1, 2).size;
    assert.deepEqual([Math.floor(approximateSize / 1_000), approximateKeys], [6, 2]);
  });

  it("is not waited for at the source any more: watches and those who want a lock ask again", async () => {
    const stores = await new VirtualStores().begin("m");
    const lock = { acquirer: Buffer.alloc(16), claim: 1, leaseMs: 20_000 };
    await stores.execute(2, { kind: CommandKind.CMD_LOCK, key: bytes("n"), lock });
    const watch = { kind: ReadKind.READ_CHANGES, key: bytes("m") };
    const from = (await stores.read(2, { ...watch, changes: {} })).changes?.next;
    const operations = [
      { id: 1, read: { ...watch, changes: { from, waitMs: 5_000 } } },
      { id: 2, read: { kind: ReadKind.READ_LOCK, key: bytes("n"), lockWait: { waitMs: 5_000 } } },
    ];
    const answered: number[] = [];
    const stream = stores.net.of("client").connect("store-1:1").stream(KvMethods.Operations);
    stream.listen({
      onMessage: ({ results }) => answered.push(...results.map(({ id }) => id)),
      onClose: () => undefined,
    });
    stream.send({ hello: { protocolVersion: 1 }, regions: [{ regionId: 2, confVer: 1, version: 2, operations }] });
    await stores.time.advance(100);
    assert.equal(answered.length, 0);
    await stores.beginMerge(1, 2);
    await stores.time.until("the prepare", () => stores.replica(2, 1).isFrozen);
    stores.isolate(3);
    await stores.time.advance(100);
    assert.deepEqual([answered.sort(), stores.replica(2, 1).isFrozen], [[1, 2], true]);
  });

  it("is swept when it expires, though the target had nothing that does", async () => {
    const stores = await new VirtualStores().begin("m");
    await stores.put(2, "n", "v", { ttlMs: 2_000 });
    await stores.merge(1, 2);
    await stores.time.advance(8_000);
    assert.equal(stores.kv(2).get("dn"), undefined);
  });

  it("a list that is retried over a split and a merge neither loses nor repeats a part @slow", async () => {
    const stores = await new VirtualStores().begin();
    const list = (seq: number, ...keys: string[]): CommandInit => ({
      kind: CommandKind.CMD_PUT_LIST,
      entries: keys.map((key) => ({ key: bytes(key), value: bytes("listed") })),
      clientId: Buffer.alloc(16, 7),
      seq,
      lowestOutstanding: 1,
      issuedAt: 1,
    });
    // The first was applied whole; of the second only the part on the left, after the split.
    await stores.execute(1, list(1, "a", "n"));
    await stores.split(1, "m", 2);
    await stores.execute(1, list(2, "b"));
    await stores.merge(2, 1);
    await stores.restart(1, 2, 3);
    await moveLead(stores, 2);
    for (const key of ["a", "b", "n"]) await stores.put(2, key, "later");
    for (const part of [list(1, "a"), list(1, "n"), list(1, "a", "n"), list(2, "b"), list(2, "o")])
      await stores.execute(2, part);
    const values = [];
    for (const key of ["a", "b", "n", "o"]) values.push(await stores.get(2, key));
    assert.deepEqual(values, ["later", "later", "later", "listed"]);
    await stores.verify(2);
    assert.equal(stores.replica(2, 4).sessions.tableCount, 2);
    const replica = stores.replica(2, 4);
    replica.beginEntry(replica.time.now() + HOUR_MS, true);
    await stores.time.advance(3_000);
    assert.equal(stores.replica(2, 1).sessions.tableCount, 1);
    await refused(stores.execute(2, list(2, "p")), "SESSION_EXPIRED");
    await stores.verify(2);
  });

  describe("for a watch", () => {
    interface Position {
      readonly range: readonly [string, string];
      readonly from: ChangeMark | null;
      readonly withPrevious?: boolean;
    }

    async function page(
      stores: VirtualStores,
      regionId: number,
      { range, from, withPrevious }: Position,
      maxBytes = 0,
    ) {
      const read = { kind: ReadKind.READ_CHANGES, key: bytes(range[0]), endKey: bytes(range[1]) };
      return (await stores.read(regionId, { ...read, changes: { from, withPrevious, maxBytes } })).changes!;
    }

    async function begin(
      stores: VirtualStores,
      regionId: number,
      range: Position["range"],
      withPrevious = false,
    ): Promise<Position> {
      return { range, withPrevious, from: (await page(stores, regionId, { range, withPrevious, from: null })).next };
    }

    /** The values of each key in order, as `a=1,2`; the same in pages of any size. */
    async function changesFrom(stores: VirtualStores, regionId: number, position: Position): Promise<string> {
      const told = new Set<string>();
      for (const maxBytes of [0, 1]) {
        const values = new Map<string, string[]>();
        for (let { from } = position, more = true; more;) {
          const answer = await page(stores, regionId, { ...position, from }, maxBytes);
          if (answer.oldest !== null) return "compacted";
          for (const { key, value, previous } of answer.changes) {
            const text = (previous === null ? "" : `${toLatin1(previous)}>`) + toLatin1(value);
            values.set(toLatin1(key), [...(values.get(toLatin1(key)) ?? []), text]);
          }
          ({ next: from, more } = answer);
        }
        told.add(
          [...values]
            .map(([key, all]) => `${key}=${all.join()}`)
            .sort()
            .join(" "),
        );
      }
      return [...told].join(" or ");
    }

    /** Runs a check on the leader that merged, after a restart, and on a replica that was made from a snapshot. */
    async function everywhere(stores: VirtualStores, regionId: number, check: () => Promise<void>): Promise<void> {
      await check();
      await stores.time.advance(500);
      await stores.restart(1, 2, 3);
      await check();
      await moveLead(stores, regionId);
      await check();
    }

    it("goes on from a position of either side, though each began its own history @slow", async () => {
      const stores = await new VirtualStores().begin("m");
      const left = await begin(stores, 1, ["", "m"]);
      await stores.time.advance(50);
      const right = await begin(stores, 2, ["m", ""], true);
      assert.notEqual(left.from?.history, right.from?.history);
      for (const value of ["1", "2", "3", "4"]) await stores.put(1, "a", value);
      for (const value of ["1", "2"]) await stores.put(2, "n", value);
      await stores.merge(1, 2);
      await stores.put(1, "a", "5");
      await stores.put(1, "n", "3");
      await everywhere(stores, 1, async () => {
        assert.equal(await changesFrom(stores, 1, left), "a=1,2,3,4,5");
        assert.equal(await changesFrom(stores, 1, right), "n=1,1>2,2>3");
        assert.equal(await changesFrom(stores, 1, { ...left, withPrevious: true }), "compacted");
        assert.equal(await changesFrom(stores, 1, { ...left, from: { ...left.from!, history: 7 } }), "compacted");
      });
    });

    for (const [target, source] of [
      [1, 2],
      [2, 1],
    ] as const) {
      it(`goes on where only region 2 recorded, in region ${target}, and tells that the other side's changes are gone`, async () => {
        const stores = await new VirtualStores().begin("m");
        const right = await begin(stores, 2, ["m", ""]);
        await stores.put(1, "a", "unrecorded");
        await stores.put(2, "n", "1");
        await stores.merge(target, source);
        const whole = await begin(stores, target, ["", ""]);
        await stores.put(target, "n", "2");
        await stores.put(target, "a", "2");
        await everywhere(stores, target, async () => {
          assert.equal(await changesFrom(stores, target, right), "n=1,2");
          assert.equal(await changesFrom(stores, target, whole), "a=2 n=2");
          assert.equal(await changesFrom(stores, target, { ...right, range: ["", ""] }), "compacted");
        });
      });
    }

    it("goes on from the newest position of an idle region, however long its neighbour's history of merges is @slow", async () => {
      const stores = await new VirtualStores().begin("b");
      await begin(stores, 1, ["", "b"]);
      await begin(stores, 2, ["b", ""]);
      const keys = "cdefghijklmnopqr".split("");
      for (const firstId of [10, 30, 50]) {
        for (const [at, key] of [...keys.entries()].reverse()) await stores.split(2, key, firstId + at);
        for (const at of keys.keys()) await stores.merge(2, firstId + at);
      }
      const newest = await begin(stores, 1, ["", "b"]);
      await stores.merge(2, 1);
      await stores.put(2, "a", "1");
      assert.equal(await changesFrom(stores, 2, newest), "a=1");
      assert.equal(stores.replica(2, 1).changes.logIds.length, 129);
    });

    it("goes on from one position for all keys, over splits, merges and a further split @slow", async () => {
      const stores = await new VirtualStores().begin();
      const whole = await begin(stores, 1, ["", ""]);
      const write = async (value: string, ...regionIds: number[]): Promise<void> => {
        for (const [at, key] of ["a", "h", "n", "x"].entries()) await stores.put(regionIds[at] ?? 0, key, value);
      };
      await write("1", 1, 1, 1, 1);
      await stores.split(1, "m", 2);
      await stores.split(1, "g", 3);
      await write("2", 1, 3, 2, 2);
      await stores.merge(3, 1);
      await write("3", 3, 3, 2, 2);
      await stores.merge(2, 3);
      await write("4", 2, 2, 2, 2);
      await stores.split(2, "t", 4);
      await write("5", 2, 2, 2, 4);
      assert.equal(await changesFrom(stores, 4, { ...whole, range: ["t", ""] }), "x=1,2,3,4,5");
      await everywhere(stores, 2, async () => {
        assert.equal(
          await changesFrom(stores, 2, { ...whole, range: ["", "t"] }),
          "a=1,2,3,4,5 h=1,2,3,4,5 n=1,2,3,4,5",
        );
      });
    });
  });
});
