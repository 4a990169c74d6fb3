/** Decodes a replica's values and sequences for export, from the engine or from the snapshot files of retained data. */
import { fromLatin1, readWholeFile, type Disk, type KeyRange } from "@rhea/common";
import { DATA, SEQUENCES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import { inSlices, type KvEntry, type KvSnapshot } from "../kv/engine.js";
import { decodeSequence } from "../region/commands/decision.js";
import { SNAPSHOT_FILES, decodeManifest } from "../region/snapshot-format.js";
import { readRows } from "../region/snapshot-load.js";

const SLICE_ROWS = 512;
/** Bytes of a slice at most, or one row: it has to fit into a message. */
const SLICE_BYTES = 4 << 20;

export type RetainedRow =
  /** `ttlMs`: the time that it had left at the replica's last entry; absent: it does not expire. */
  | { readonly kind: "value"; readonly key: Buffer; readonly value: Buffer; readonly ttlMs?: number }
  /** `next`: the number that the sequence would have given next. */
  | { readonly kind: "sequence"; readonly key: Buffer; readonly next: number }
  /** Its checksum does not match: what the row held is lost here. */
  | { readonly kind: "damaged"; readonly key: Buffer };

/** Reads a range's rows from an engine, in slices, and closes `snapshot`. `timestamp`: the replica's region time. */
export async function* rowsInEngine(
  snapshot: KvSnapshot,
  range: KeyRange,
  timestamp: number,
): AsyncGenerator<RetainedRow[]> {
  try {
    for (const namespace of [DATA, SEQUENCES]) {
      const iterator = snapshot.iterate(namespaceRange(namespace, range.start, range.end));
      for await (const rows of inSlices(iterator, SLICE_ROWS)) {
        for (const slice of splitBySize(rows))
          yield slice.flatMap(({ key, value }) => decodeRow(key, value, timestamp));
      }
    }
  } finally {
    await snapshot.close();
  }
}

/** Reads rows from the snapshot's files in `directory`, in slices. Throws CORRUPTION where a frame is damaged. */
export async function* rowsInFiles(disk: Disk, directory: string): AsyncGenerator<RetainedRow[]> {
  const manifest = decodeManifest(await readWholeFile(disk, `${directory}/${SNAPSHOT_FILES.manifest}`));
  const file = await disk.open(`${directory}/${SNAPSHOT_FILES.data}`, { create: false });
  try {
    for await (const operations of readRows(manifest, file)) {
      yield operations.flatMap(({ key, value }) =>
        value === undefined ? [] : decodeRow(key, value, manifest.applied.timestamp),
      );
    }
  } finally {
    await file.close();
  }
}

function* splitBySize(rows: readonly KvEntry[]): Generator<readonly KvEntry[]> {
  let first = 0;
  let bytes = 0;
  for (const [at, { key, value }] of rows.entries()) {
    const rowBytes = key.length + value.length;
    if (at > first && bytes + rowBytes > SLICE_BYTES) {
      yield rows.slice(first, at);
      first = at;
      bytes = 0;
    }
    bytes += rowBytes;
  }
  yield rows.slice(first);
}

/** Sessions, locks and expired rows give nothing. */
function decodeRow(engineKey: string, envelope: Buffer, timestamp: number): RetainedRow[] {
  const namespace = engineKey[0];
  if (namespace !== DATA && namespace !== SEQUENCES) return [];
  const key = fromLatin1(engineKey.slice(1));
  try {
    const value = decodeEnvelope(engineKey, envelope);
    if (namespace === SEQUENCES) return [{ kind: "sequence", key, next: decodeSequence(value) }];
    const ttlMs = expiryOf(envelope) - timestamp;
    return ttlMs <= 0 ? [] : [{ kind: "value", key, value, ...(ttlMs !== Infinity && { ttlMs }) }];
  } catch {
    return [{ kind: "damaged", key }];
  }
}
