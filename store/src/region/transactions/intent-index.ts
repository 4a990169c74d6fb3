/**
 * An in-memory index of a region's intents and transaction records, so that other requests need no engine read to find
 * a conflict.
 */
import { isInRange, toLatin1, type KeyRange } from "@rhea/common";
import { TxnIntent, type TxnShare } from "@rhea/proto";
import { INTENTS, TXN_RECORDS, namespaceRange } from "../../format/keys.js";
import { decodeEnvelope } from "../../format/value-envelope.js";
import { inSlices, type KvEngine } from "../../kv/engine.js";

const INTENT_PREFIX = INTENTS.charCodeAt(0);
const RECORD_PREFIX = TXN_RECORDS.charCodeAt(0);

type Intents = Pick<TxnIntent, "id" | "shares">;
const NO_INTENTS: Intents = { id: "", shares: [] };

/** A shared intent on a range. It covers only keys of its own region, even if it ends beyond. */
export interface RangeIntent extends KeyRange {
  readonly share: TxnShare;
}

export interface ReadonlyIntents extends Pick<IntentIndex, "isEmpty" | "isAbsent" | "slice"> {
  readonly holders: ReadonlyMap<string, string>;
  readonly shares: ReadonlyMap<string, readonly TxnShare[]>;
  readonly ranges: ReadonlyMap<string, readonly RangeIntent[]>;
  readonly records: ReadonlySet<string>;
}

/** Invariant: it lists exactly the rows in the region's range. Apply depends on it. Keys are user keys in Latin-1. */
export class IntentIndex {
  /** The id of the attempt that holds each key exclusively. */
  readonly holders = new Map<string, string>();
  /** The shared intents on each key that has any. */
  readonly shares = new Map<string, readonly TxnShare[]>();
  /** Those of `shares` that are on ranges, by their first key. */
  readonly ranges = new Map<string, readonly RangeIntent[]>();
  /** The primary keys that have a transaction record. */
  readonly records = new Set<string>();

  get isEmpty(): boolean {
    return this.holders.size === 0 && this.shares.size === 0 && this.records.size === 0;
  }

  /** Whether an engine key of the region is that of an intent row that does not exist. */
  isAbsent(engineKey: string): boolean {
    if (engineKey.charCodeAt(0) !== INTENT_PREFIX) return false;
    const key = engineKey.slice(1);
    return !this.holders.has(key) && !this.shares.has(key);
  }

  /** Follows a write of any engine key. Returns whether it may have removed an intent or a record. */
  onWrite(engineKey: string, envelope: Buffer | undefined): boolean {
    const prefix = engineKey.charCodeAt(0);
    if (prefix !== INTENT_PREFIX && prefix !== RECORD_PREFIX) return false;
    const key = engineKey.slice(1);
    if (prefix === INTENT_PREFIX) this.#setIntents(key, envelope ? intentsIn(engineKey, envelope) : NO_INTENTS);
    else if (envelope === undefined) this.records.delete(key);
    else this.records.add(key);
    return envelope === undefined || prefix === INTENT_PREFIX;
  }

  #setIntents(key: string, { id, shares }: Intents): void {
    if (id === "") this.holders.delete(key);
    else this.holders.set(key, id);
    if (shares.length === 0) this.shares.delete(key);
    else this.shares.set(key, shares);
    const ranges = shares.flatMap((share) =>
      share.range ? { start: key, end: toLatin1(share.range.endKey), share } : [],
    );
    if (ranges.length === 0) this.ranges.delete(key);
    else this.ranges.set(key, ranges);
  }

  /** Adds the part of another index that lies in a range. */
  include(other: ReadonlyIntents, { start, end }: KeyRange): this {
    for (const [key, id] of other.holders) if (isInRange(key, start, end)) this.holders.set(key, id);
    for (const [key, shares] of other.shares) if (isInRange(key, start, end)) this.shares.set(key, shares);
    for (const [key, ranges] of other.ranges) if (isInRange(key, start, end)) this.ranges.set(key, ranges);
    for (const key of other.records) if (isInRange(key, start, end)) this.records.add(key);
    return this;
  }

  /** A copy of the part in a range. */
  slice(range: KeyRange): IntentIndex {
    return new IntentIndex().include(this, range);
  }
}

function intentsIn(engineKey: string, envelope: Buffer): Intents {
  try {
    return TxnIntent.decode(decodeEnvelope(engineKey, envelope));
  } catch {
    // The key stays locked. Resolving it reads the row again, and fails that replica rather than the whole store.
    return { id: "unreadable", shares: [] };
  }
}

/** Indexes the rows of all regions when the store opens. */
export async function loadIntents(kv: KvEngine): Promise<IntentIndex> {
  const index = new IntentIndex();
  for (const namespace of [INTENTS, TXN_RECORDS])
    for await (const rows of inSlices(kv.iterate(namespaceRange(namespace, "", "")), 500))
      for (const { key, value } of rows) index.onWrite(key, value);
  return index;
}
