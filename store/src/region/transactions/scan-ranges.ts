/**
 * Reads the ranges that a command checks, at apply. The engine reads on other threads, so only this region waits. The
 * result depends only on the live rows at the entry's timestamp, and so is the same on all replicas.
 */
import { fromLatin1, intersection, overlaps, type KeyRange } from "@rhea/common";
import { RangeDigest, TRANSACTION_LIMITS, isRangeCheck } from "@rhea/proto";
import type { Command, KeyValue, RangeSummary } from "@rhea/proto";
import { createYielder } from "../../base/time-slices.js";
import { DATA, namespaceRange } from "../../format/keys.js";
import { decodeEnvelope, expiryOf, revisionOf } from "../../format/value-envelope.js";
import { inSlices } from "../../kv/engine.js";
import type { ScannedRanges } from "../commands/decision.js";
import type { ReplySink } from "../reply-sink.js";
import type { RegionView } from "../view.js";
import { checkedRange } from "./range-checks.js";

const SLICE_ROWS = 256;

/**
 * The command must have an entry of its own. Throws CORRUPTION. `parts` is keyed by the command's own entry objects and
 * keeps their order, because the coordinator matches a prepare's ranges by position.
 */
export async function scanRanges(region: RegionView, command: Command, sink?: ReplySink): Promise<ScannedRanges> {
  const { descriptor, context, time } = region;
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  let bytes = 0;
  const isTooLarge = (): boolean => bytes > TRANSACTION_LIMITS.versionedBytes;
  const scan = async ({ start, end }: KeyRange, expectedKeys: number) => {
    const digest = new RangeDigest();
    let earliest = Infinity;
    const result = () => ({ ...digest.summary(), expiresAt: earliest === Infinity ? 0 : earliest });
    for await (const rows of inSlices(context.overlay.iterate(namespaceRange(DATA, start, end)), SLICE_ROWS)) {
      for (const { key, value: envelope } of rows) {
        const { length } = decodeEnvelope(key, envelope);
        if (expiryOf(envelope) <= time.timestamp) continue;
        digest.add(key.slice(DATA.length), revisionOf(envelope));
        earliest = Math.min(earliest, expiryOf(envelope));
        bytes += length;
        // One key too many already fails the check.
        if (digest.keys > expectedKeys || isTooLarge()) return result();
      }
      await maybeYield();
    }
    return result();
  };
  const parts = new Map<KeyValue, RangeSummary & { expiresAt: number }>();
  for (const check of command.entries.filter(isRangeCheck)) {
    const range = checkedRange(check);
    if (overlaps(range, descriptor) && !isTooLarge())
      parts.set(check, await scan(intersection(range, descriptor), check.revision));
  }
  sink?.onValuesRead?.(bytes);
  return { parts, isTooLarge: isTooLarge(), endKey: fromLatin1(descriptor.end), version: descriptor.epoch.version };
}
