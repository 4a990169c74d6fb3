/** Moves counters forward after a restore or a forced recovery. */
import { fromLatin1, toLatin1 } from "@rhea/common";
import { CommandKind, Raise, toBytes } from "@rhea/proto";
import { encodeKey, encodeRange, type Key, type KeyRange, type Range } from "../keys.js";
import type { CallOptions } from "../options.js";
import { fanOut, type FanOutWork } from "./fan-out.js";
import { commandResult, type CallContext } from "./call-context.js";
import { writeList } from "./list-write.js";

/** Which regions to raise (default: all), and how far. Every number defaults to 0, which changes nothing. */
export interface RaiseOptions extends KeyRange, CallOptions {
  /**
   * Later revisions and fencing tokens are above this; at most 2^51. In a region that was below it, watches fail with
   * COMPACTED.
   */
  readonly revision?: number | undefined;
  /** Sequences that were never used start at least here. */
  readonly sequenceFloor?: number | undefined;
  /** Added to every sequence, used or not, in regions that were below `revision`. */
  readonly sequenceMargin?: number | undefined;
  /** Added to the etcd revision of keyspaces whose regions were below `revision`. Their history is compacted. */
  readonly keyspaceMargin?: number | undefined;
  /**
   * A Unix time in ms. A write that was first sent before it, and that the region has not applied, fails with an
   * unknown outcome, because the cluster that the data came from may have applied it.
   */
  readonly repeatsBefore?: number | undefined;
}

/**
 * Calls for administrators. They never lower a number. After a failure, repeat them with the same
 * arguments.
 */
export interface RaiseCalls {
  /**
   * Raises the counters of every region that overlaps the range, including for its keys outside the range. It cannot be
   * undone.
   */
  raiseCounters(request: RaiseOptions): Promise<void>;
  /** Makes each sequence continue at `next` or above. Batches, timeouts and errors are those of `putAll`. */
  raiseSequences(
    entries: readonly { readonly key: Key; readonly next: number }[],
    options?: CallOptions,
  ): Promise<void>;
}

export function createRaiseCalls(ctx: CallContext): RaiseCalls {
  return {
    async raiseCounters(request) {
      const value = toBytes(Raise, request);
      const work: FanOutWork<Range> = {
        name: "raiseCounters",
        clip: (_, start, end) => ({ start, end }),
        command: ([part]) => ({
          kind: CommandKind.CMD_RAISE,
          key: fromLatin1(part?.start ?? ""),
          endKey: fromLatin1(part?.end ?? ""),
          value,
        }),
        onResponse: (_, result) => void commandResult(result),
      };
      const [failure] = await fanOut(ctx, [encodeRange(request)], work, request);
      if (failure !== undefined) throw failure.error;
    },
    async raiseSequences(entries, options) {
      const pieces = entries.map(({ key, next }, index) => {
        const entry = { key: encodeKey(key), value: Buffer.alloc(8) };
        // CMD_RAISE_SEQUENCES defines each value as a little-endian double (proto/rhea/kv.proto).
        entry.value.writeDoubleLE(next);
        return { index, start: toLatin1(entry.key), entry, ttlMs: undefined };
      });
      await writeList(ctx, pieces, { name: "raiseSequences", kind: CommandKind.CMD_RAISE_SEQUENCES }, options);
    },
  };
}
