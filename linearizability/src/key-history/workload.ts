/**
 * A random workload on a prefix with history: puts with and without a TTL, deletions, transactions and reads as of
 * recent times. Callers supply the policy, clients, concurrency and faults.
 */
import { RheaError, type Clock } from "@rhea/common";
import { checkKeyHistory, type PastRead, type RecordedWrite, type Version } from "./check.js";
import type { KeyHistoryClient } from "./client.js";

/** The prefix needs a policy with these limits. No clock may be off by that age. */
export const KEY_HISTORY_LIMITS = { versions: 100, maxAgeMs: 30 * 86_400_000 } as const;

/** A write and its expiry make two versions, so a key is left before any of its versions is trimmed. */
const WRITES_PER_KEY = KEY_HISTORY_LIMITS.versions / 2 - 1;
/** How far a read looks back. It may also be ahead of the stores' clocks. */
const LAGS_MS = [-500, 0, 0, 1, 20, 500, 3_000];
const WRITES = ["put", "put", "putWithTtl", "delete", "deleteRange", "transaction", "transaction", "copy"] as const;

interface Options {
  readonly prefix: string;
  readonly clock: Clock;
  /** Returns a whole number in [0, bound). */
  readonly choose: (bound: number) => number;
  /** Text to store after each value, to make it large. */
  readonly padding?: (() => string) | undefined;
}

/** A value without its padding. */
const idOf = (value: { toString(): string }): string => value.toString().split(" ", 1)[0] ?? "";

export class KeyHistoryWorkload {
  /** Each has one key at a time. Split regions at them. */
  readonly splitKeys: readonly string[];
  /** How many calls of each kind have succeeded, and how many have failed with each code. */
  readonly counts: Record<string, number> = {};
  readonly #options: Options;
  readonly #writes: RecordedWrite[] = [];
  readonly #reads: PastRead[] = [];
  readonly #writeCounts = new Map<string, number>();
  #order = 0;

  constructor(options: Options) {
    this.#options = options;
    this.splitKeys = Array.from("abcdefgh", (letter) => `${options.prefix}${letter}/`);
  }

  /** Makes one write of a random kind. A failed one may or may not have taken effect. */
  async write(client: KeyHistoryClient): Promise<void> {
    const { choose, padding } = this.#options;
    const kind = this.#pick(WRITES);
    const groups = new Set(Array.from({ length: kind === "transaction" ? 3 : 1 }, () => this.#pick(this.splitKeys)));
    const hasTtl = kind === "putWithTtl" || (kind === "transaction" && choose(3) === 0);
    const isDelete = (): boolean => kind.startsWith("delete") || (kind === "transaction" && choose(5) === 0);
    const values = new Map(groups.values().map((group) => [this.#take(group), isDelete() ? undefined : this.#id()]));
    const write: RecordedWrite = { values, hasTtl, invokedAt: ++this.#order, completedAt: Infinity };
    this.#writes.push(write);
    const [[key, value] = ["", ""]] = values;
    const padded = (id: string): string => `${id} ${padding?.() ?? ""}`;
    const ttlMs = hasTtl ? 20 + choose(1_500) : Infinity;
    await this.#count(kind, async () => {
      if (kind === "delete") await client.delete(key);
      else if (kind === "deleteRange") await client.deleteRange({ prefix: key });
      else if (kind === "put" || kind === "putWithTtl") await client.put(key, padded(value ?? ""), { ttlMs });
      else {
        const source = this.#keyOf(this.#pick(this.splitKeys));
        const builder = kind === "copy" ? client.atomic().get(source) : client.atomic();
        for (const [name, id] of values)
          if (id === undefined) builder.delete(name);
          else builder.put(name, padded(id), { ttlMs });
        const read = (await builder.commit()).values?.[0];
        if (read !== undefined) write.read = { key: source, value: idOf(read) };
      }
      write.completedAt = ++this.#order;
    });
  }

  /** Reads the prefix as of a time, by default a recent one. */
  read(client: KeyHistoryClient, atMs = Math.floor(this.#options.clock.wallMs()) - this.#pick(LAGS_MS)): Promise<void> {
    return this.#count("read", async () => {
      const entries = await Array.fromAsync(client.scanAt(new Date(atMs), { prefix: this.#options.prefix }));
      const values = new Map(entries.map(({ key, value }) => [key.toString(), idOf(value)]));
      this.#reads.push({ atMs, values });
    });
  }

  /**
   * Call it before a backup begins. Call the result once that backup is restored: calls that ended later may then be
   * lost.
   */
  beginBackup(): () => void {
    const [order, readCount] = [this.#order, this.#reads.length];
    return () => {
      for (const write of this.#writes) if (write.completedAt > order) write.completedAt = Infinity;
      this.#reads.length = readCount;
    };
  }

  /** Repeats some reads, and returns the anomalies of all calls. Call it when no write is in progress. */
  async check(client: KeyHistoryClient): Promise<string[]> {
    const times = this.#reads.map(({ atMs }) => atMs);
    for (let left = Math.min(times.length, 20); left > 0; left--) await this.read(client, this.#pick(times));
    const histories = new Map<string, Version[]>();
    for await (const { key, versions } of client.scanHistory({ prefix: this.#options.prefix })) {
      const listed = versions.map(({ change, value, time }) => ({
        change,
        value: value && idOf(value),
        timeMs: time?.getTime(),
      }));
      histories.set(key.toString(), listed.reverse());
    }
    return checkKeyHistory(this.#writes, this.#reads, histories);
  }

  #id(): string {
    return `v${++this.#order}`;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#options.choose(items.length)] as T;
  }

  /** No key begins with another, so a range deletion has one key. */
  #keyOf(group: string): string {
    return `${group}${Math.floor((this.#writeCounts.get(group) ?? 0) / WRITES_PER_KEY)}.`;
  }

  #take(group: string): string {
    const key = this.#keyOf(group);
    this.#writeCounts.set(group, (this.#writeCounts.get(group) ?? 0) + 1);
    return key;
  }

  async #count(kind: string, call: () => Promise<void>): Promise<void> {
    const outcome = await call().then(
      () => kind,
      (error: unknown) => RheaError.from(error).code,
    );
    this.counts[outcome] = (this.counts[outcome] ?? 0) + 1;
  }
}
