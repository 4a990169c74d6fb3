/**
 * The clients of a backup simulation. Between them, they put, delete and expire native and keyspace rows, and change
 * sequences. They make no native atomic writes, whose expiry groups `applied-states.ts` cannot decode.
 *
 * The check of restore points requires that the counter keys only rise. Each therefore has one writer, whose timeout
 * outlasts the faults, and range deletes end before the next counter. Calls on other keys may fail.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { CompactionRequest, HeaderResponse, LeaseGrantRequest } from "@rhea/proto/etcd";
import type { Step } from "../keyspaces/model.js";
import type { SimEtcdPort } from "../keyspaces/etcd-port.js";
import { encode } from "../keyspaces/wire.js";
import { attempt } from "../world/admin-faults.js";
import { randomKey } from "../world/clients.js";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import type { SmallCluster } from "../world/small-cluster.js";
import type { ClientHistory } from "./client-history.js";

export const KEYSPACE = "app";
const COUNTERS = 3;
const CALL = { timeoutMs: 1_000 };
/** A keyspace packs an entry's rows beyond the first 1,024. */
const BULK = { transactions: 9, keys: 120 } as const;

export class Writers {
  operations = 0;
  completed = 0;
  readonly #cluster: SmallCluster;
  readonly #ports: readonly SimEtcdPort[];
  readonly #history: ClientHistory;
  readonly #env: ProcessEnvironment;
  readonly #client: RheaClient;
  readonly #counters: readonly string[];
  #keyspaceRevision = 0;
  #lease = 0;

  /** They start when constructed. */
  constructor(cluster: SmallCluster, ports: readonly SimEtcdPort[], history: ClientHistory) {
    this.#cluster = cluster;
    this.#ports = ports;
    this.#history = history;
    // `cut-faults.ts` partitions this process by its name.
    this.#env = processEnvironment(cluster, "writers");
    this.#client = createClient({ pd: cluster.pd, timeoutMs: 60_000, attemptTimeoutMs: 150 }, this.#env);
    this.#counters = Array.from({ length: COUNTERS }, (_, i) => `${randomKey(cluster.random)}-counter${i}`).sort();
    for (const key of this.#counters) this.#repeat(300, () => this.#increment(key));
    this.#repeat(500, () => this.#readCounter());
    this.#repeat(120, async () => this.#writeNative());
    this.#repeat(300, async () => this.#writeKeyspace());
  }

  /** Fills the keyspace, and later deletes all of that in one entry. */
  bulkDelete(): void {
    for (let at = 0; at < BULK.transactions; at++)
      this.#transact(
        "bulkPut",
        Array.from({ length: BULK.keys }, (_, i) => ({ kind: "put", key: `m${at}/${i}`, value: "v", lease: 0 })),
      );
    this.#cluster.later(600, 900, () => this.#transact("bulkDelete", [{ kind: "delete", key: "m", end: "n" }]));
  }

  /** Raises the stores' revisions and sequences, as a restore does. This is unrelated to the counter keys. */
  raiseCounters(): void {
    const step = this.operations;
    const margins = this.#cluster.random.chance(0.7) && {
      revision: 1_000 * step,
      sequenceMargin: 5,
      keyspaceMargin: 5,
    };
    attempt(this.#cluster, "raise", this.#client.raiseCounters({ sequenceFloor: step, ...margins, ...CALL }));
  }

  async close(): Promise<void> {
    this.#env.kill();
  }

  #repeat(maxPauseMs: number, work: () => Promise<void>): void {
    const run = async (): Promise<void> => {
      for (;;) {
        this.operations++;
        await work();
        await sleep(this.#env.scheduler, this.#cluster.random.between(1, maxPauseMs));
      }
    };
    run().catch(this.#cluster.onViolation);
  }

  async #increment(key: string): Promise<void> {
    const value = this.operations;
    this.#history.record("sent", key, value);
    await this.#client.put(key, String(value));
    this.#history.record("seen", key, value);
    this.completed++;
  }

  async #readCounter(): Promise<void> {
    const key = this.#cluster.random.pick(this.#counters);
    const value = await this.#client.get(key);
    this.#history.record("seen", key, Number(value?.toString() ?? 0));
    this.completed++;
  }

  #writeNative(): void {
    const { random } = this.#cluster;
    const client = this.#client;
    const [key, value, ttlMs] = [randomKey(random), `v${this.operations}`, random.between(50, 3_000)];
    const calls: Record<string, () => Promise<unknown>> = {
      put: () => client.put(key, value, CALL),
      putAll: () =>
        client.putAll(
          Array.from({ length: 12 }, (_, i) => ({ key: `${randomKey(random)}/${i % 2}`, value })),
          CALL,
        ),
      putWithTtl: () => client.put(key, this.#history.expiringValue(ttlMs), { ...CALL, ttlMs }),
      delete: () => client.delete(key, CALL),
      deleteRange: () => client.deleteRange(key, this.#counters.find((counter) => counter > key) ?? "z", CALL),
      sequence: () => (random.chance(0.7) ? client.getSequence(key, 3, CALL) : client.resetSequence(key, CALL)),
    };
    const [name, call] = random.pick(Object.entries(calls));
    attempt(
      this.#cluster,
      name,
      call().then(() => this.completed++),
    );
  }

  #writeKeyspace(): void {
    const { random } = this.#cluster;
    const [key, roll] = [`k${random.int(6)}`, random.int(10)];
    if (roll === 0)
      this.#call("compaction", "KV/Compact", toBytes(CompactionRequest, { revision: this.#keyspaceRevision }));
    else if (roll === 1)
      this.#call("lease", "Lease/LeaseGrant", toBytes(LeaseGrantRequest, { id: BigInt(++this.#lease), ttl: 2 }));
    else if (roll === 2) this.#transact("keyspaceDelete", [{ kind: "delete", key, end: "l" }]);
    else
      this.#transact("keyspacePut", [
        { kind: "put", key, value: `v${this.operations}`, lease: roll === 3 ? this.#lease : 0 },
      ]);
  }

  #transact(name: string, success: Step[]): void {
    const { method, bytes } = encode({ success });
    this.#call(name, method, bytes);
  }

  #call(name: string, method: string, request: Uint8Array): void {
    const onMessage = (response: Uint8Array): void => {
      this.#keyspaceRevision = HeaderResponse.decode(response).header?.revision ?? 0;
      this.#cluster.count(name);
      this.completed++;
    };
    const port = this.#cluster.pickAny(this.#ports.filter(({ isOpen }) => isOpen));
    port?.call(KEYSPACE, method, { onMessage, onEnd: () => undefined }).send(request);
  }
}
