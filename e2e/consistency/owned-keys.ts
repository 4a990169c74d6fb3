/**
 * A checked load in which every key has one client. That client knows the right answer to each read and condition, so
 * one wrong answer or lost write fails at once.
 */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import type { SimRandom } from "@rhea/testkit";

const KEY_COUNT = 200;

export class OwnedKeys {
  calls = 0;
  readonly #kv: RheaClient;
  readonly #prefix: string;
  readonly #random: SimRandom;
  readonly #keys: readonly string[];
  readonly #values = new Map<string, string>();

  constructor(kv: RheaClient, prefix: string, random: SimRandom) {
    [this.#kv, this.#prefix, this.#random] = [kv, prefix, random];
    this.#keys = Array.from({ length: KEY_COUNT }, (_, n) => `${prefix}${1_000 + n}`);
  }

  /** Overwrites some keys in one call. */
  async fill(ratio: number): Promise<void> {
    const keys = this.#keys.filter(() => this.#random.chance(ratio));
    const entries = keys.map((key) => ({ key, value: this.#newValue() }));
    await this.#kv.putAll(entries);
    for (const { key, value } of entries) this.#values.set(key, value);
  }

  /** Makes one random call. */
  async step(): Promise<void> {
    const [kv, values, key] = [this.#kv, this.#values, this.#random.pick(this.#keys)];
    const [old, value] = [values.get(key), this.#newValue()];
    const kind = this.#random.pick(["get", "scan", "putIfAbsent", "swap", "delete"] as const);
    this.calls++;
    switch (kind) {
      case "get":
        assert.equal((await kv.get(key))?.toString(), old, key);
        return;
      case "scan":
        return this.#checkScan(key, 10);
      case "putIfAbsent":
        assert.equal((await kv.putIfAbsent(key, value))?.toString(), old, key);
        return void values.set(key, old ?? value);
      case "swap":
        if (old === undefined) assert.equal(await kv.getAndPut(key, value), undefined, key);
        else assert.ok(await kv.compareAndPut(key, old, value), key);
        return void values.set(key, value);
      case "delete":
        await kv.delete(key);
        return void values.delete(key);
    }
  }

  /** Reads every key, by gets and by a scan. */
  async checkAll(): Promise<void> {
    this.calls += 2;
    const found = await this.#kv.multiGet([...this.#keys]);
    assert.deepEqual(
      found.map((value) => value?.toString()),
      this.#keys.map((key) => this.#values.get(key)),
    );
    await this.#checkScan(this.#prefix, KEY_COUNT);
  }

  async #checkScan(start: string, limit: number): Promise<void> {
    const found = await this.#kv.scan({ start, end: `${this.#prefix}~`, limit });
    const keys = this.#keys.filter((key) => key >= start && this.#values.has(key)).slice(0, limit);
    assert.deepEqual(
      found.map(({ key, value }) => [String(key), String(value)]),
      keys.map((key) => [key, this.#values.get(key)]),
    );
  }

  #newValue(): string {
    return Buffer.from(this.#random.bytes(150)).toString("base64");
  }
}
