/** Lists sequences. They have a namespace of their own, so scans do not return them. */
import { toLatin1 } from "@rhea/common";
import { ReadKind, type KeyValue } from "@rhea/proto";
import { detach, encodeRange, type KeyRange } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { CallContext } from "./call-context.js";
import { scanNamespace } from "./namespace-scan.js";

/** A sequence, with the next number that `getSequence` would return. */
export interface SequenceEntry {
  readonly key: Buffer;
  readonly next: number;
}

/**
 * Which sequences to list: those with a prefix, or those in [start, end). Default: all. `timeoutMs` is the time for one
 * page.
 */
export interface SequencesOptions extends KeyRange, CallOptions {}

/** The client's call for listing sequences. */
export interface SequenceCalls {
  /**
   * Lists, in key order, the sequences that were used since their last reset. Each page is linearizable; the whole list
   * is not a snapshot.
   */
  sequences(options?: SequencesOptions): AsyncGenerator<SequenceEntry, void, undefined>;
}

/** Stores send each number as decimal text. In a region with a sequence floor, a reset leaves a row that holds 0. */
const entriesOf = (rows: readonly KeyValue[]): SequenceEntry[] =>
  rows.map(({ key, value }) => ({ key: detach(key), next: Number(toLatin1(value)) })).filter(({ next }) => next > 0);

const SEQUENCES = { name: "sequences", kind: ReadKind.READ_SCAN_SEQUENCES, entriesOf };

export function createSequenceCalls(ctx: CallContext): SequenceCalls {
  return { sequences: (options) => scanNamespace(ctx, SEQUENCES, encodeRange(options ?? {}), options) };
}
