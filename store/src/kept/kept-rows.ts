/** The rows of kept data as people need them: values and sequences by user key, whether they still lie in the engine or in files. */
import { fromLatin1, readWholeFile, type Disk } from "@rhea/common";
import type { KeyRange } from "../format/descriptor.js";
import { DATA, SEQUENCES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import { inSlices, type KvEntry, type KvSnapshot } from "../kv/engine.js";
import { decodeSequence } from "../region/commands/decision.js";
import { SNAPSHOT_FILES, decodeManifest } from "../region/snapshot-format.js";
import { readRows } from "../region/snapshot-load.js";

const SLICE_ROWS = 512;
/** Bytes of a slice at most, or one row: it has to fit into a message. */
const SLICE_BYTES = 4 << 20;

export type KeptRow =
  | { readonly kind: "value"; readonly key: Buffer; readonly value: Buffer }
  /** `next`: the number that the sequence would have given next. */
  | { readonly kind: "sequence"; readonly key: Buffer; readonly next: number }
  /** Its checksum does not match: what the row held is lost here. */
  | { readonly kind: "damaged"; readonly key: Buffer };

/** Reads a range's rows from an engine, in slices, and closes `snapshot`. */
export async function* rowsInEngine(snapshot: KvSnapshot, range: KeyRange): AsyncGenerator<KeptRow[]> {
  try {
    for (const namespace of [DATA, SEQUENCES]) {
      const iterator = snapshot.iterate(namespaceRange(namespace, range.start, range.end));
      for await (const rows of inSlices(iterator, SLICE_ROWS)) {
        for (const slice of cut(rows)) yield slice.flatMap(({ key, value }) => decodeRow(key, value));
      }
    }
  } finally {
    await snapshot.close();
  }
}

/** Reads rows from the snapshot's files in `directory`, in slices. Throws CORRUPTION where a frame is damaged. */
export async function* rowsInFiles(disk: Disk, directory: string): AsyncGenerator<KeptRow[]> {
  const manifest = decodeManifest(await readWholeFile(disk, `${directory}/${SNAPSHOT_FILES.manifest}`));
  const file = await disk.open(`${directory}/${SNAPSHOT_FILES.data}`, { create: false });
  try {
    for await (const operations of readRows(manifest, file)) {
      yield operations.flatMap(({ key, value }) => (value === undefined ? [] : decodeRow(key, value)));
    }
  } finally {
    await file.close();
  }
}

function* cut(rows: readonly KvEntry[]): Generator<readonly KvEntry[]> {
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

/** Sessions and locks give nothing: they mean nothing without their clients. */
function decodeRow(engineKey: string, envelope: Buffer): KeptRow[] {
  const namespace = engineKey[0];
  if (namespace !== DATA && namespace !== SEQUENCES) return [];
  const key = fromLatin1(engineKey.slice(1));
  try {
    const value = decodeEnvelope(engineKey, envelope);
    return [
      namespace === DATA ? { kind: "value", key, value } : { kind: "sequence", key, next: decodeSequence(value) },
    ];
  } catch {
    return [{ kind: "damaged", key }];
  }
}
