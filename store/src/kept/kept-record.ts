/** What is on record of data that ended with their region's peer here: docs/internals/formats.md. */
import type { ConfState } from "@rhea/raft";
import { descriptorFromBase64, descriptorToBase64, type RegionDescriptor } from "../format/descriptor.js";
import { KEPT_RANGE, sequenceOfKey } from "../format/keys.js";
import { sealedJson, unsealedJson, type ApplyState } from "../format/region-record.js";
import { inSlices, type KvEngine } from "../kv/engine.js";

/** Data that no region of this store owns any more. */
export interface KeptRecord {
  /** The region as its peer here knew it last: its range is what is kept. */
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly applied: ApplyState;
  /** The peer whose data they were. */
  readonly peerId: number;
  /** Why the peer ended, as a clause: "it was removed from the region". */
  readonly reason: string;
  /** When it ended: Unix ms, for people; nothing is decided by it. */
  readonly sinceMs: number;
  /** When they may go, in the store's running time, ms; null: only when somebody says so. */
  readonly dueMs: number | null;
  /** Still under their keys in the engine, or in a snapshot's files because the range was needed. */
  readonly place: "engine" | "files";
}

export function encodeKeptRecord(record: KeptRecord): Buffer {
  return sealedJson({ ...record, descriptor: descriptorToBase64(record.descriptor) });
}

/** Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeKeptRecord(bytes: Buffer): KeptRecord {
  const json = unsealedJson(bytes, "record of kept data") as Omit<KeptRecord, "descriptor"> & { descriptor: string };
  return { ...json, descriptor: descriptorFromBase64(json.descriptor) };
}

/** Reads all records of an engine. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export async function loadKept(kv: KvEngine): Promise<{ readonly id: number; readonly record: KeptRecord }[]> {
  const kept: { id: number; record: KeptRecord }[] = [];
  for await (const rows of inSlices(kv.iterate(KEPT_RANGE), 100)) {
    for (const { key, value } of rows) kept.push({ id: sequenceOfKey(key), record: decodeKeptRecord(value) });
  }
  return kept;
}
