/** Writes archived rows into a standby. Where the archive has all rows of a range, only the differences are written. */
import { asBuffer, type KeyRange } from "@rhea/common";
import { engineRange, userKeyOf, ROW_KINDS, TxnIntent, toBytes, type StoredRow } from "@rhea/proto";
import { intersectionOf, mergeJoin, type Batches } from "../restore/layers.js";
import { ALL_KEYS, INTENTS } from "../restore/materialize.js";
import type { LocalSite } from "./local-site.js";

const BATCH = { rows: 2_048, bytes: 1 << 20 } as const;
const BATCHES_IN_FLIGHT = 4;
const BULK_TIMEOUT_MS = 60_000;

/**
 * No attempt that was in flight can commit in another cluster, so only the writes of committed ones matter. Shared
 * intents are dropped, and a kept expiry falls back to the time that it had left.
 */
function portableIntent(value: Buffer): Buffer | undefined {
  const intent = TxnIntent.decode(value);
  const kept = intent.kept && { ...intent.kept, version: Number.MAX_SAFE_INTEGER };
  return intent.id === "" ? undefined : asBuffer(toBytes(TxnIntent, { ...intent, kept, shares: [] }));
}

/** Makes the expiry count from `nowMs`, on the clock of the row's source. */
function portable(row: StoredRow, nowMs: (key: string) => number): StoredRow {
  if (row.kind === "delete") return row;
  const { key } = row;
  const value = key.startsWith(INTENTS) ? portableIntent(row.value) : row.value;
  const expiresAtMs = row.expiresAtMs === Infinity ? Infinity : Math.ceil(row.expiresAtMs - nowMs(userKeyOf(key)));
  return value === undefined || expiresAtMs <= 0 ? { kind: "delete", key } : { kind: "put", key, value, expiresAtMs };
}

function isSame(a: StoredRow, b: StoredRow | undefined): boolean {
  if (a.kind !== "put" || b?.kind !== "put") return false;
  return a.expiresAtMs === Infinity && b.expiresAtMs === Infinity && a.value.equals(b.value);
}

async function* inBatches(rows: Batches<StoredRow>): Batches<StoredRow> {
  let [batch, bytes] = [new Array<StoredRow>(), 0];
  for await (const some of rows) {
    for (const row of some) {
      batch.push(row);
      bytes += row.key.length + (row.kind === "put" ? row.value.length : 0);
      if (batch.length < BATCH.rows && bytes < BATCH.bytes) continue;
      yield batch;
      [batch, bytes] = [[], 0];
    }
  }
  if (batch.length > 0) yield batch;
}

interface Source {
  readonly kind: string;
  /** In key order. */
  readonly rows: Batches<StoredRow>;
  /** Sorted, disjoint ranges of engine keys, in which any other row is deleted. */
  readonly replaced: readonly KeyRange[];
  /** The rows get a higher revision than this. */
  readonly revision: number;
  /** The time against which the expiry of a user's key is measured. */
  readonly nowMs: (key: string) => number;
}

/** Writes each key at most once, so the order of its commands does not matter, and it can be repeated. */
export async function mirrorRows(site: LocalSite, { kind, rows, replaced, revision, nowMs }: Source): Promise<void> {
  const { calls, generation } = site;
  const call = { ...site.call, timeoutMs: BULK_TIMEOUT_MS };
  async function* localRows(): Batches<StoredRow> {
    const ranges = replaced.flatMap((range) => intersectionOf(range, engineRange(kind, ALL_KEYS)) ?? []);
    for (const { start, end } of ranges) {
      const keys = { start: userKeyOf(start), end: userKeyOf(end) };
      // Locks are few, and writes pause while they are read.
      if (kind === ROW_KINDS.locks.prefix) yield await calls.allRows(kind, keys, call);
      else yield* calls.rows(kind, keys, call);
    }
  }
  const differences = mergeJoin(rows, localRows(), (archived, local): StoredRow | undefined => {
    if (archived === undefined) return local && { kind: "delete", key: local.key };
    const row = portable(archived, nowMs);
    if (isSame(row, local)) return undefined;
    // Where few rows differ, a batch of views would keep many whole objects in memory.
    return row.kind === "put" ? { ...row, value: Buffer.from(row.value) } : row;
  });
  const inFlight: Promise<void>[] = [];
  for await (const batch of inBatches(differences)) {
    if (inFlight.length === BATCHES_IN_FLIGHT) await inFlight.shift();
    const writing = calls.mirror(batch, { generation, revision }, call);
    writing.catch(() => undefined); // rethrown when it is awaited
    inFlight.push(writing);
  }
  await Promise.all(inFlight);
}
