/**
 * The durable record that describes a removed replica's retained data (docs/internals/formats.md). It is stored as JSON
 * and may outlast upgrades, so its field names and the values of `place` must not change.
 */
import type { ConfState } from "@rhea/raft";
import { descriptorFromBase64, descriptorToBase64, type RegionDescriptor } from "../format/descriptor.js";
import { RETAINED_RANGE, RUNNING_TIME_KEY, sequenceOfKey } from "../format/keys.js";
import { decodeJsonRecord, decodeRegionJson, encodeRegionJson, type ApplyState } from "../format/region-record.js";
import { inSlices, type KvEngine } from "../kv/engine.js";

/** Data that no region of this store owns any more. */
export interface RetainedRecord {
  /** The region as its peer here knew it last: its range is what is retained. */
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly applied: ApplyState;
  /** The peer whose data they were. */
  readonly peerId: number;
  /** Why the peer ended, as a clause: "it was removed from the region". */
  readonly reason: string;
  /** When the peer was destroyed, in Unix ms. Informational only. */
  readonly sinceMs: number;
  /** The store's cumulative uptime in ms at which retention ends; null if retained until dropped explicitly. */
  readonly dueMs: number | null;
  /** Still under their keys in the engine, or in a snapshot's files because the range was needed. */
  readonly place: "engine" | "files";
}

export function encodeRetainedRecord(record: RetainedRecord): Buffer {
  return encodeRegionJson({ ...record, descriptor: descriptorToBase64(record.descriptor) });
}

/** Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeRetainedRecord(bytes: Buffer): RetainedRecord {
  const json = decodeRegionJson(bytes, "record of kept data") as Omit<RetainedRecord, "descriptor"> & {
    descriptor: string;
  };
  return { ...json, descriptor: descriptorFromBase64(json.descriptor) };
}

/** Reads all records of an engine. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export async function loadRetained(kv: KvEngine): Promise<{ readonly id: number; readonly record: RetainedRecord }[]> {
  const retained: { id: number; record: RetainedRecord }[] = [];
  for await (const rows of inSlices(kv.iterate(RETAINED_RANGE), 100)) {
    for (const { key, value } of rows) retained.push({ id: sequenceOfKey(key), record: decodeRetainedRecord(value) });
  }
  return retained;
}

/** The store's cumulative uptime as last saved, and the highest id of retained data. Throws CORRUPTION. */
export function loadRunningTime(kv: KvEngine): { readonly runningMs: number; readonly lastId: number } {
  const stored = kv.get(RUNNING_TIME_KEY);
  return { runningMs: 0, lastId: 0, ...(stored && (decodeJsonRecord(stored, "running time") as object)) };
}
