/** Reads a pack of gets in one step, in the usual case that each would be answered at once. */
import type { ReadResultInit } from "@rhea/proto";
import { decodeEnvelope, expiryOf, revisionOf } from "../format/value-envelope.js";
import { ownKey } from "./read-rows.js";
import type { PendingRead } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/** Larger values are read one at a time, so that the stream's limits apply between them. */
const MAX_BYTES = 256 << 10;

/** `engineKeys`: of the pack's keys. Undefined if it must be unpacked. Throws what one of its gets would. */
export function readPack(
  region: RegionView,
  { read, sink }: PendingRead,
  engineKeys: readonly string[],
): ReadResultInit | undefined {
  const { overlay, hotRanges } = region.context;
  const nowMs = Math.max(region.time.now(), region.time.timestamp);
  const values: Buffer[] = [];
  const valueSizes: number[] = [];
  const versions = read.withRevisions ? { revisions: [] as number[], ttlsMs: [] as number[] } : undefined;
  let [bytes, keyBytes] = [0, 0];
  for (const key of read.keys) ownKey(region, key);
  for (const key of engineKeys) {
    const envelope = overlay.get(key);
    hotRanges.note(region, key, envelope?.length ?? 0);
    const value = envelope && decodeEnvelope(key, envelope);
    valueSizes.push(value === undefined ? 0 : value.length + 1);
    const expiresAt = envelope === undefined ? Infinity : expiryOf(envelope);
    versions?.revisions.push(envelope === undefined ? 0 : revisionOf(envelope));
    versions?.ttlsMs.push(expiresAt === Infinity ? 0 : expiresAt - nowMs);
    if (value === undefined) continue;
    if ((bytes += value.length) > MAX_BYTES || expiresAt <= nowMs) return undefined;
    keyBytes += key.length - 1;
    values.push(value);
  }
  sink.onValuesRead?.(bytes);
  region.load.read(engineKeys.length, keyBytes + bytes);
  return { value: Buffer.concat(values, bytes), valueSizes, revisions: versions?.revisions, ttlsMs: versions?.ttlsMs };
}
