/**
 * Lets concurrent calls for the same keys share one read of several regions. This is linearizable: the read takes
 * effect after its first round, and calls can join only until that round ends.
 */
import type { KeyValue } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import type { ReadCall } from "./read-call.js";

export type Found = readonly [rows: readonly KeyValue[], isConsistent: boolean];

interface SharedRead {
  readonly deadlineMs: number;
  readonly result: Promise<Found>;
}

/** The reads that are in their first round. */
const joinable = new WeakMap<CallContext, Map<string, SharedRead>>();

/**
 * `read` must call `endFirstRound` before it validates, and must validate even a single part. A call that has joined
 * gets only a consistent result, and otherwise runs its own `read`.
 */
export async function shareRead(
  call: ReadCall,
  id: string,
  read: (endFirstRound: () => void) => Promise<Found>,
): Promise<Found> {
  const reads = joinable.getOrInsert(call.ctx, new Map<string, SharedRead>());
  const other = reads.get(id);
  if (other !== undefined && other.deadlineMs <= call.deadlineMs) {
    const [rows, isConsistent] = (await call.join(other.result)) ?? [[], false];
    if (isConsistent) return [copyOf(rows), true];
  }
  const endFirstRound = (): void => {
    if (reads.get(id) === own) reads.delete(id);
  };
  const own: SharedRead = { deadlineMs: call.deadlineMs, result: read(endFirstRound) };
  reads.set(id, own);
  const [rows, isConsistent] = await own.result.finally(endFirstRound);
  return [copyOf(rows), isConsistent];
}

/** A caller may modify the buffers that it gets. */
const copyOf = (rows: readonly KeyValue[]): KeyValue[] =>
  rows.map((row) => ({ ...row, value: Buffer.from(row.value) }));
