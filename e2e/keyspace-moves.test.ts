/** PD moves a keyspace's replicas under its clients, who repeat nothing here. Runs the built programs. */
import assert from "node:assert/strict";
import { Connection } from "./harness/etcd-connection.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { until } from "./harness/process.js";

const MOVES = 8;
const WRITERS = 32;
/** A writer that has waited so long rests until the next move, so that a slow machine gets no timeouts. */
const SLOW_MS = 1_500;
const VALUE = Buffer.from("v");

describe("a busy keyspace whose leading replica moves @long", function () {
  this.timeout(180_000);
  const connections: Connection[] = [];
  let cluster: KeyspaceCluster;

  before(async () => {
    cluster = new KeyspaceCluster();
    await cluster.open(4);
  });

  after(async () => {
    for (const connection of connections) connection.close();
    await cluster.close();
  });

  it("fails no write, and gives the watches at all stores each event once", async () => {
    const failures: string[] = [];
    const state = { isMoving: true, moves: 0, written: 0 };
    const writers: Promise<void>[] = [];
    const write = async (connection: Connection, key: string) => {
      while (state.isMoving) {
        const beganMs = performance.now();
        await connection.put(key, VALUE).catch((error: unknown) => failures.push(String(error)));
        const { moves } = state;
        if (key === "watched") state.written++;
        else if (performance.now() - beganMs > SLOW_MS)
          await until("the next move", async () => state.moves > moves || !state.isMoving, 180_000);
      }
    };
    // Beside a neighbour it has to rest, so calls wait at the replica that goes.
    for (const name of ["busy", "neighbour"]) await cluster.create(name);
    const seen: number[][] = [];
    for (const store of cluster.stores) {
      const [address, versions] = [cluster.endpointOf(store), [] as number[]];
      const [busy, neighbour] = [new Connection(address, "busy"), new Connection(address, "neighbour")];
      connections.push(busy, neighbour);
      seen.push(versions);
      await busy.watch({ key: Buffer.from("watched"), startRevision: 1 }, 1, ({ events }) => {
        for (const { kv } of events) versions.push(kv?.version ?? 0);
      });
      writers.push(write(neighbour, "k"), write(busy, "watched"));
      for (let at = 0; at < WRITERS; at++) writers.push(write(busy, "k"));
    }
    try {
      for (; state.moves < MOVES; state.moves++) {
        const { written } = state;
        await until("another write", async () => state.written > written, 30_000);
        const { leader, voters } = await cluster.placementOf("busy");
        await cluster.movePeer(
          "busy",
          leader,
          cluster.stores.find((store) => !voters.includes(store))!,
        );
      }
    } finally {
      state.isMoving = false;
    }
    await Promise.all(writers);
    assert.deepEqual([...new Set(failures)], []);
    await until("all events have come", async () => seen.every(({ length }) => length >= state.written), 30_000);
    for (const versions of seen)
      assert.deepEqual(
        versions,
        Array.from({ length: state.written }, (_, at) => at + 1),
      );
  });
});
