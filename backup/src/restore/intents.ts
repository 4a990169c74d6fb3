/**
 * Completes the transactions that were in flight at a restore point. A point is one instant in all regions, so an
 * intent is committed exactly if the point also holds its transaction record (docs/internals/transactions.md).
 */
import { RheaError, asBuffer, fromLatin1, isInRange, toLatin1, type KeyRange } from "@rhea/common";
import { TxnIntent, TxnOp, TxnRecord, type Origin } from "@rhea/proto";
import type { RestorePoint } from "../repository/restore-point.js";
import type { Batches } from "./layers.js";

type Rows = Batches<{ readonly key: string; readonly value: Buffer }>;

/** A write of a committed transaction that its region had not applied yet. Without a value it deletes the key. */
export interface CommittedWrite {
  readonly key: string;
  readonly value: Buffer | undefined;
  readonly ttlMs: number | undefined;
  readonly origin: Origin | null;
}

/** Returns the writes in key order. Throws NOT_FOUND if the point has a gap where an intent's record would be. */
export async function committedWrites(
  point: RestorePoint,
  intentRows: Rows,
  recordsIn: (range: KeyRange) => Rows,
): Promise<CommittedWrite[]> {
  const intents = new Map<string, TxnIntent>();
  for await (const batch of intentRows)
    for (const { key, value } of batch) {
      const intent = TxnIntent.decode(value);
      // Shared intents write nothing, so their outcome does not matter.
      if (intent.id !== "") intents.set(key, intent);
    }
  const primaryKeys = [...intents].map(([key, intent]) => coveredPrimaryKey(point, key, intent)).sort();
  const [first, last] = [primaryKeys[0], primaryKeys.at(-1)];
  if (first === undefined || last === undefined) return [];
  const writes: CommittedWrite[] = [];
  for await (const batch of recordsIn({ start: first, end: `${last}\0` }))
    for (const { value } of batch) writes.push(...writesOf(TxnRecord.decode(value), intents));
  return writes.sort((a, b) => (a.key < b.key ? -1 : 1));
}

function coveredPrimaryKey({ id, gaps }: RestorePoint, key: string, intent: TxnIntent): string {
  const primaryKey = toLatin1(intent.primaryKey);
  if (!gaps.some(({ start, end }) => isInRange(primaryKey, start, end))) return primaryKey;
  const shown = JSON.stringify(fromLatin1(key.slice(0, 80)).toString());
  const why = `key ${shown} was in a transaction whose outcome lies in a range that the point lacks`;
  throw new RheaError("NOT_FOUND", `point ${id}: ${why}: choose a complete point (rheactl backup list)`);
}

function* writesOf(
  { id, entries, tokens, origin }: TxnRecord,
  intents: ReadonlyMap<string, TxnIntent>,
): Generator<CommittedWrite> {
  for (const [at, entry] of entries.entries()) {
    const key = toLatin1(entry.key);
    const intent = intents.get(key);
    if (intent?.id !== id || intent.token !== tokens[at]) continue;
    // A record's entry has ops only if a procedure wrote the key. Otherwise the write is in the intent.
    const write = entry.ops === 0 ? intent.write : entry;
    if (write === null) continue;
    const value = (write.ops & TxnOp.TXN_PUT) === 0 ? undefined : asBuffer(write.value);
    yield { key, value, origin, ttlMs: write.ttlMs === 0 ? undefined : write.ttlMs };
  }
}
