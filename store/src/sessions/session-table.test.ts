import assert from "node:assert/strict";
import * as fc from "fast-check";
import { decodeSession } from "../format/session-record.js";
import { SessionTable } from "./session-table.js";

const clientId = Buffer.alloc(16, 200);
const command = (seq: number, lowestOutstanding: number) => ({ clientId, seq, lowestOutstanding, issuedAt: seq });

const at = (featureLevel: number, user = 0) => ({ featureLevel, user });
const idOf = (client: number) => Buffer.from(String(client).padStart(16, "0"));

/** A table with its rows on disk. */
class Replica {
  table = new SessionTable();
  readonly #rows = new Map<string, Buffer>();

  stored(): [string, Buffer][] {
    for (const [id, record] of this.table.takeDirty()) {
      if (record === undefined) this.#rows.delete(id);
      else this.#rows.set(id, record());
    }
    return [...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  restart(): void {
    const rows = this.stored();
    this.table = new SessionTable();
    for (const [id, record] of rows) this.table.load(id, decodeSession(record));
  }
}

describe("session table", () => {
  it("knows a command until its client has acknowledged it, and never takes it for new", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.from("one"), at(2), 0);
    assert.equal(table.lookup(command(1, 1)).kind, "duplicate");
    assert.equal(table.lookup(command(2, 1)).kind, "new");
    table.record(command(2, 2), Buffer.from("two"), at(2), 0);
    assert.equal(table.lookup(command(1, 1)).kind, "acknowledged");
    assert.equal(table.lookup({ ...command(1, 1), clientId: Buffer.alloc(16, 1) }).kind, "new");
  });

  it("tells that a command was applied even when its result was too much to keep", () => {
    const table = new SessionTable();
    const large = Buffer.alloc(6 << 20);
    for (let seq = 1; seq <= 3; seq++) table.record(command(seq, 1), large, at(2), 0);
    assert.equal(table.lookup(command(1, 1)).kind, "applied");
    assert.equal(table.lookup(command(3, 1)).kind, "duplicate");
  });

  it("remembers small results whatever large ones come after them, but for legacy entries", () => {
    for (const [featureLevel, kind] of [
      [1, "applied"],
      [2, "duplicate"],
    ] as const) {
      const table = new SessionTable();
      table.record(command(1, 1), Buffer.alloc(1_023), at(featureLevel), 0);
      for (let seq = 2; seq <= 4; seq++) table.record(command(seq, 1), Buffer.alloc(6 << 20), at(featureLevel), 0);
      assert.equal(table.lookup(command(1, 1)).kind, kind);
      assert.equal(table.lookup(command(2, 1)).kind, "applied");
    }
  });

  it("hands out a record as it is then, whenever it is encoded", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.alloc(1_000), at(3), 0);
    const taken = table.takeDirty().get(clientId.toString("latin1"));
    table.record(command(2, 2), Buffer.alloc(1_000), at(3), 0);
    assert.ok(taken);
    const { floor, results } = decodeSession(taken());
    assert.deepEqual([floor, ...results.keys()], [1, 1]);
  });

  it("encodes a record with values only when its bytes are asked for", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.alloc(1_000), at(3), 0);
    const taken = table.takeDirty().get(clientId.toString("latin1"));
    assert.ok(taken);
    assert.notEqual(taken(), taken(), "it held bytes that were encoded when it was taken");
  });

  it("gives a child a copy that goes its own way and is stored whole", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.from("one"), at(2), 0);
    table.takeDirty();
    const child = table.copy();
    child.record(command(2, 1), Buffer.from("two"), at(2), 0);
    assert.equal(table.lookup(command(2, 1)).kind, "new");
    assert.equal(child.takeDirty().size, 1);
    assert.equal(table.takeDirty().size, 0);
  });

  it("keeps results of up to 256 KiB, 4 MiB of a client, and beyond that those without a value", () => {
    const table = new SessionTable();
    const kept = [5 << 20, ...new Array<number>(16).fill(256 << 10), 100, 11].map((bytes, i) =>
      table.record(command(i + 1, 1), Buffer.alloc(bytes), at(3), 0),
    );
    assert.deepEqual(kept, [false, ...new Array<boolean>(16).fill(true), false, true]);
    assert.equal(table.lookup(command(1, 1)).kind, "applied");
  });

  it("stays under 16 MiB in a flood of clients, which one that goes on writing does not notice @slow", () => {
    const table = new SessionTable();
    for (let i = 1; i <= 1_000; i++) {
      table.record({ ...command(1, 1), clientId: idOf(i), issuedAt: 9_000 + i }, Buffer.alloc(100_000), at(3), 0);
      assert.equal(table.lookup(command(i, 1)).kind, "new");
      table.record(command(i, 1), Buffer.alloc(1), at(3), 0);
      assert.ok(table.bytes <= 16 << 20);
    }
    assert.equal(table.lookup({ ...command(1, 1), clientId: idOf(1), issuedAt: 9_001 }).kind, "expired");
  });

  it("takes the space for one user's flood from that user, and lets its clock harm nobody else", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.alloc(1), at(3, 7), 0);
    for (let i = 1; i <= 100; i++)
      table.record({ ...command(1, 1), clientId: idOf(i), issuedAt: 9_000 + i }, Buffer.alloc(250_000), at(3, 8), 0);
    for (const one of [table, table.copy()]) {
      assert.equal(one.lookup(command(1, 1), 7).kind, "duplicate");
      assert.deepEqual(
        [0, 7, 8].map((user) => one.watermark(user) > 0),
        [false, false, true],
      );
    }
  });

  it("gives sessions of an earlier version their full time, from the first entry of this one", () => {
    const table = new SessionTable();
    table.record(command(1, 1), Buffer.alloc(1), at(2), 0);
    table.record({ ...command(1, 1), clientId: idOf(1), issuedAt: 2 ** 63 }, Buffer.alloc(1), at(2), 0);
    table.expire(100, 5_000);
    assert.equal(table.size, 2);
    table.expire(100, 5_100);
    assert.deepEqual([table.size, table.bytes, table.watermark(0)], [0, 0, 2]);
  });

  it("comes to an end with seqs that a number cannot count up", () => {
    const table = new SessionTable();
    for (const [seq, floor] of [
      [0, 0],
      [2, 0],
      [4, 2],
    ] as const)
      table.record(command(2 ** 53 + seq, 2 ** 53 + floor), Buffer.alloc(1), at(2), 0);
    assert.equal(table.lookup(command(2 ** 53, 0)).kind, "acknowledged");
  });

  it("takes no command for new twice whatever the clocks say and however users change, and stores the same bytes as a replica that restarts @slow", async () => {
    const write = fc.record({ client: fc.nat(5), seq: fc.nat(6), lag: fc.nat(6), level: fc.constantFrom(2, 2, 3) });
    const step = fc.oneof({ arbitrary: write, weight: 5 }, fc.nat(10), fc.constant("restart"));
    const clocks = fc.array(fc.nat(30), { minLength: 42, maxLength: 42 });
    const property = fc.property(fc.array(step, { maxLength: 80, size: "max" }), clocks, (steps, issued) => {
      const [steady, restarted] = [new Replica(), new Replica()];
      const applied = new Set<number>();
      for (const [timestamp, one] of steps.entries()) {
        if (one === "restart") restarted.restart();
        else if (typeof one === "number")
          for (const { table } of [steady, restarted]) table.expire(one, timestamp, 4 * one);
        else {
          const id = 7 * one.client + one.seq;
          const sent = {
            ...command(one.seq, Math.max(0, one.seq - one.lag)),
            clientId: idOf(one.client),
            issuedAt: issued[id] ?? 0,
          };
          assert.deepEqual(restarted.table.lookup(sent, id % 3), steady.table.lookup(sent, id % 3));
          if (steady.table.lookup(sent, id % 3).kind !== "new") continue;
          assert.ok(!applied.has(id), `command ${id} is applied again`);
          applied.add(id);
          for (const { table } of [steady, restarted])
            table.record(sent, Buffer.alloc(id, 200 + id), at(one.level, id % 3), timestamp);
        }
        assert.deepEqual(restarted.stored(), steady.stored());
        assert.equal(restarted.table.bytes, steady.table.bytes);
      }
    });
    await fc.assert(property, { numRuns: 300 });
  });
});
