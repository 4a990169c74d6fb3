/** Uses a keyspace as kube-apiserver does: updates guarded by a revision, paged lists, and periodic compaction. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { forEachConcurrently } from "@rhea/common";
import { CompareTarget } from "@rhea/proto/etcd";
import { Connection, below } from "../harness/etcd-connection.js";
import { PATIENCE_MS, assertValue, batchesOf, keyOf, valueOf, type Size } from "./workload.js";

const PREFIX = "/registry/pods";
const CONCURRENT_UPDATES = 64;
const PAGE_KEYS = 500;
/** Each goes up to the revision of the one before, so the history holds a quarter to a half of the live data. */
const COMPACTIONS_PER_GENERATION = 4;
const RETRY_MS = 100;

/** Repeats failed calls, and moves to the next store when its connection ends. */
export class EtcdClient {
  readonly #addresses: readonly string[];
  #connection: Connection | undefined;
  #connections = 0;
  #isClosed = false;

  constructor(addresses: readonly string[]) {
    this.#addresses = addresses;
  }

  async call<T>(send: (connection: Connection, isRetry: boolean) => Promise<T>): Promise<T> {
    const endMs = performance.now() + PATIENCE_MS;
    for (let isRetry = false; ; isRetry = true) {
      assert.ok(!this.#isClosed, "the etcd client is closed");
      if (this.#connection?.isOpen !== true)
        this.#connection = new Connection(this.#addresses[this.#connections++ % this.#addresses.length] ?? "");
      try {
        return await send(this.#connection, isRetry);
      } catch (error) {
        if (error instanceof assert.AssertionError || performance.now() > endMs) throw error;
        await sleep(RETRY_MS);
      }
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.close();
  }
}

export class KeyspaceWorkload {
  readonly #size: Size;
  readonly #modRevisions = new Map<string, number>();
  #revision = 0;
  #nextCompaction = 0;

  constructor(size: Size) {
    this.#size = size;
  }

  async replace(etcd: EtcdClient, generation: number): Promise<void> {
    const { keys } = this.#size;
    for (const batch of batchesOf(0, keys, Math.ceil(keys / COMPACTIONS_PER_GENERATION))) {
      await forEachConcurrently(batch, CONCURRENT_UPDATES, (i) => this.#update(etcd, keyOf(PREFIX, i), generation));
      await this.#compact(etcd);
    }
  }

  async verify(etcd: EtcdClient, generation: number): Promise<void> {
    const page = { ...below(PREFIX), limit: PAGE_KEYS };
    let count = 0;
    for (let hasMore = true; hasMore;) {
      const { kvs, more } = await etcd.call((connection) => connection.range(page));
      for (const kv of kvs) {
        const key = keyOf(PREFIX, count++);
        assert.deepEqual(
          [Buffer.from(kv.key).toString(), kv.version, kv.modRevision],
          [key, generation + 1, this.#modRevisions.get(key)],
        );
        assertValue(kv.value, `${key}@${generation}`, this.#size);
        page.key = Buffer.from(`${key}\0`);
      }
      hasMore = more;
    }
    assert.equal(count, this.#size.keys, "the number of keys in the keyspace");
  }

  async #update(etcd: EtcdClient, name: string, generation: number): Promise<void> {
    const [key, value] = [Buffer.from(name), valueOf(`${name}@${generation}`, this.#size)];
    const revision = await etcd.call(async (connection, isRetry) => {
      const { succeeded, header, responses } = await connection.txn({
        compare: [{ key, target: CompareTarget.MOD, modRevision: this.#modRevisions.get(name) ?? 0 }],
        success: [{ requestPut: { key, value } }],
        failure: [{ requestRange: { key } }],
      });
      if (succeeded) return header?.revision ?? 0;
      assert.ok(isRetry, `${name} does not have the revision of its last update`);
      const current = responses[0]?.responseRange?.kvs[0];
      assertValue(current?.value, `${name}@${generation}`, this.#size);
      return current?.modRevision ?? 0;
    });
    this.#modRevisions.set(name, revision);
    this.#revision = Math.max(this.#revision, revision);
  }

  async #compact(etcd: EtcdClient): Promise<void> {
    const revision = this.#nextCompaction;
    this.#nextCompaction = this.#revision;
    await etcd.call((connection) =>
      connection.send("Compact", { revision }).catch((error: unknown) => {
        // An earlier attempt may have succeeded.
        if (!String(error).includes("compacted")) throw error;
      }),
    );
  }
}
