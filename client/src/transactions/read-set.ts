/**
 * What one run of a transaction's callback has read. Stores keep no old versions, so every read of a new key reads the
 * earlier keys again, at the same instant. If one has changed, the run ends before it sees the new key. Keys are
 * Latin-1.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { SNAPSHOTS_LEVEL, TRANSACTION_LIMITS, needsLevel, type KeyValue } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { quoteKey } from "../keys.js";
import { readRows } from "../snapshots/read-rows.js";
import type { Deadline } from "./deadline.js";
import { findReserved } from "./reservations.js";

/** Above this size, a second round trip that compares revisions is cheaper than fetching the values again. */
const REFETCH_BYTES = 64 << 10;

/** Undefined: the key is absent. */
type Rows = Map<string, Pick<KeyValue, "value" | "revision"> | undefined>;

/** Throws BATCH_TOO_LARGE. */
export function checkKeyCount(count: number): void {
  if (count <= TRANSACTION_LIMITS.keys) return;
  const message = `transaction: ${count} keys, ${TRANSACTION_LIMITS.keys} are allowed: use several transactions`;
  throw new RheaError("BATCH_TOO_LARGE", message);
}

export class ReadSet {
  /** The revision of each key that the callback has seen; undefined for an absent one. */
  readonly seen = new Map<string, number | undefined>();
  /** A key that changed after the callback saw it. */
  changedKey: string | undefined;
  /** The keys for which transactions were queued when they were fetched. */
  reservedKeys: readonly string[] = [];
  readonly #ctx: CallContext;
  readonly #deadline: Deadline;
  readonly #requested = new Set<string>();
  /** Invariant: they are of one instant, which agrees with `seen` unless `changedKey` is set. */
  #rows: Rows = new Map();
  /** The keys for the next fetch. */
  #missing = new Set<string>();
  #nextFetch: Promise<void> | undefined;
  #lastFetch: Promise<unknown> = Promise.resolve();

  constructor(ctx: CallContext, deadline: Deadline) {
    this.#ctx = ctx;
    this.#deadline = deadline;
  }

  /** The read set of the next run, which probably needs the same keys. It reuses their rows, or fetches all at once. */
  next(rows: "reuse" | "refetch"): ReadSet {
    const next = new ReadSet(this.#ctx, this.#deadline);
    const kept = [...this.#rows].filter(([key]) => this.#requested.has(key));
    if (rows === "refetch") next.#missing = new Set(kept.map(([key]) => key));
    else [next.#rows, next.reservedKeys] = [new Map(kept), this.reservedKeys];
    return next;
  }

  /** Rejects with CONDITION_FAILED once `changedKey` is set. */
  async read(keys: readonly string[]): Promise<Map<string, Uint8Array | undefined>> {
    for (const key of keys) this.#requested.add(key);
    checkKeyCount(this.#requested.size);
    const missing = keys.filter((key) => !this.#rows.has(key));
    if (missing.length > 0 && this.changedKey === undefined) await this.#scheduleFetch(missing);
    if (this.changedKey !== undefined) {
      const key = quoteKey(fromLatin1(this.changedKey));
      throw new RheaError("CONDITION_FAILED", `transaction: key ${key} has changed, so the callback will run again`);
    }
    for (const key of keys) this.seen.set(key, this.#rows.get(key)?.revision);
    return new Map(keys.map((key) => [key, this.#rows.get(key)?.value]));
  }

  /** One fetch runs at a time, and concurrent reads share it. */
  #scheduleFetch(keys: readonly string[]): Promise<void> {
    for (const key of keys) this.#missing.add(key);
    this.#nextFetch ??= this.#lastFetch.then(() => this.#fetch());
    this.#lastFetch = Promise.allSettled([this.#nextFetch]);
    return this.#nextFetch;
  }

  async #fetch(): Promise<void> {
    const missing = [...this.#missing].filter((key) => !this.#rows.has(key));
    this.#missing.clear();
    this.#nextFetch = undefined;
    if (missing.length === 0) return;
    const reserved = findReserved(this.#ctx, missing, this.#deadline.remaining());
    const [rows, reservedKeys] = await Promise.all([this.#rowsWith(missing), reserved]);
    this.#rows = rows;
    this.reservedKeys = [...this.reservedKeys, ...reservedKeys];
    this.changedKey ??= [...this.seen].find(([key, revision]) => rows.get(key)?.revision !== revision)?.[0];
  }

  async #rowsWith(missing: readonly string[]): Promise<Rows> {
    const all = [...this.#rows.keys(), ...missing];
    if ([...this.#rows.values()].reduce((sum, row) => sum + (row?.value.length ?? 0), 0) > REFETCH_BYTES) {
      const rows = new Map([...this.#rows, ...(await this.#readRows(missing))]);
      const current = await this.#readRows(all, true);
      if (all.every((key) => rows.get(key)?.revision === current.get(key)?.revision)) return rows;
    }
    return this.#readRows(all);
  }

  async #readRows(keys: readonly string[], mayOmitValues = false): Promise<Rows> {
    const options = { ...this.#deadline.remaining(), readFrom: "leader", mayOmitValues } as const;
    const { rows, isConsistent } = await readRows(
      this.#ctx,
      keys.map((key) => fromLatin1(key)),
      options,
      "transaction",
    );
    if (!isConsistent) throw new RheaError("VERSION_UNSUPPORTED", needsLevel("transaction", SNAPSHOTS_LEVEL));
    return new Map(keys.map((key, at) => [key, rows[at]]));
  }
}
