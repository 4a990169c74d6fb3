/**
 * The local cluster of `npm start` with continuous backup, in which a keyspace, a queue and expiring keys replace their
 * live data again and again. Every read is checked. `age.test.ts` and `npm run bench -- age` drive and measure it.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import type { LocalStatus } from "@rhea/operator/env-node";
import { OperatedCluster, resource, storesOf, type OperatedOptions } from "../harness/local-cluster.js";
import { EtcdClient, KeyspaceWorkload } from "./keyspace-workload.js";
import { QueueWorkload, TtlWorkload } from "./native-workloads.js";
import { PATIENCE_MS, type Size } from "./workload.js";

export const WORKLOADS = 3;
const DAY_MS = 86_400_000;

export class AgeingCluster {
  /** The bytes of one generation of values. Every store has a replica of each. */
  readonly liveBytes: number;
  readonly #cluster: OperatedCluster;
  readonly #keyspace: KeyspaceWorkload;
  readonly #queue: QueueWorkload;
  readonly #expiring: TtlWorkload;
  readonly #ttlMs: number;
  #clients: { readonly kv: RheaClient; readonly etcd: EtcdClient } | undefined;
  #generation = -1;
  #restarts = 0;

  /** `size` is that of each workload. */
  constructor(size: Size, ttlMs: number, options: OperatedOptions) {
    this.liveBytes = WORKLOADS * size.keys * size.valueBytes;
    this.#cluster = new OperatedCluster({ ...options, killOnExit: true, clientOptions: { timeoutMs: PATIENCE_MS } });
    this.#keyspace = new KeyspaceWorkload(size);
    this.#queue = new QueueWorkload(size);
    this.#expiring = new TtlWorkload(size);
    this.#ttlMs = ttlMs;
  }

  get stores(): LocalStatus["processes"] {
    return storesOf(this.#cluster.operator.status());
  }

  /** Starts the cluster, and writes the live data once. */
  async start(): Promise<void> {
    await this.#launch({});
    await this.replaceData();
  }

  /** Replaces all live data, and reads it back. */
  async replaceData(): Promise<void> {
    const { kv, etcd } = this.#connected;
    const generation = ++this.#generation;
    await Promise.all([
      this.#keyspace.replace(etcd, generation).then(() => this.#keyspace.verify(etcd, generation)),
      this.#queue.replace(kv, generation).then(() => this.#queue.verify(kv, generation)),
      this.#expiring.replace(kv, generation, this.#ttlMs).then(() => this.#expiring.verify(kv)),
    ]);
  }

  /** Has the operator restart one store after another, by changing a setting that the workloads do not use. */
  async rollingRestart(): Promise<void> {
    const before = new Set(this.stores.map(({ pid }) => pid));
    this.#writeSpec({ config: { changelog: { keepSeconds: 3_600 + ++this.#restarts } } });
    await this.#cluster.operator.until(
      "every store has restarted",
      PATIENCE_MS,
      (status) => status.isReady && storesOf(status).every(({ pid }) => pid !== undefined && !before.has(pid)),
    );
  }

  /** Deletes the cluster, restores its backup into a new one with one store, and checks all data. */
  async verifyRestore(): Promise<void> {
    // These keys outlast the restore.
    await this.#expiring.replace(this.#connected.kv, this.#generation + 1, DAY_MS);
    const writtenMs = Date.now();
    await this.#cluster.operator.until(
      "the last write is archived",
      PATIENCE_MS,
      ({ cluster }) => Date.parse(cluster.backup?.latestRestorableTime ?? "") > writtenMs,
    );
    this.#connected.etcd.close();
    await this.#cluster.stop();
    rmSync(this.#cluster.dataDir, { recursive: true });
    await this.#launch({ restoreFrom: {}, stores: { replicas: 1 }, regions: { replicas: 1 } });
    const { kv, etcd } = this.#connected;
    await this.#keyspace.verify(etcd, this.#generation);
    await this.#queue.verify(kv, this.#generation);
    await this.#expiring.verify(kv);
  }

  async close(): Promise<void> {
    this.#clients?.etcd.close();
    await this.#cluster.close();
  }

  get #connected() {
    return this.#clients ?? assert.fail("not started");
  }

  async #launch(changes: object): Promise<void> {
    this.#writeSpec(changes);
    const kv = await this.#cluster.start(PATIENCE_MS);
    const etcd = new EtcdClient(this.stores.flatMap(({ etcdAddress }) => etcdAddress ?? []));
    this.#clients = { kv, etcd };
  }

  #writeSpec(changes: object): void {
    const backup = { destination: { directory: { path: "backups" } } };
    const spec = { pd: { replicas: 1 }, stores: { replicas: 3 }, backup, ...changes };
    this.#cluster.write(resource("RheaCluster", "demo", spec));
  }
}
