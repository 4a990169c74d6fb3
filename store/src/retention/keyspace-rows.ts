/**
 * The rows of a keyspace's replica without their prefix and envelopes, in key order. A damaged row throws CORRUPTION.
 */
import { readWholeFile, type Disk, type KeyRange } from "@rhea/common";
import type { Row } from "@rhea/etcd";
import { KEYSPACES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import { inSlices, type KvSnapshot } from "../kv/engine.js";
import { SNAPSHOT_FILES, decodeManifest } from "../region/snapshot-format.js";
import { readRows } from "../region/snapshot-load.js";

const SLICE_ROWS = 128;

const rowOf = ({ start }: KeyRange, key: string, envelope: Buffer): Row => ({
  key: key.slice(KEYSPACES.length + start.length),
  value: decodeEnvelope(key, envelope),
});

/** Closes `snapshot`. */
export async function* keyspaceRowsInEngine(snapshot: KvSnapshot, range: KeyRange): AsyncGenerator<Row> {
  try {
    for await (const rows of inSlices(snapshot.iterate(namespaceRange(KEYSPACES, range.start, range.end)), SLICE_ROWS))
      for (const { key, value } of rows) yield rowOf(range, key, value);
  } finally {
    await snapshot.close();
  }
}

/** Reads the region snapshot in `directory`. */
export async function* keyspaceRowsInFiles(disk: Disk, directory: string, range: KeyRange): AsyncGenerator<Row> {
  const manifest = decodeManifest(await readWholeFile(disk, `${directory}/${SNAPSHOT_FILES.manifest}`));
  const file = await disk.open(`${directory}/${SNAPSHOT_FILES.data}`, { create: false });
  try {
    for await (const operations of readRows(manifest, file))
      for (const { key, value } of operations)
        if (value !== undefined && key.startsWith(KEYSPACES)) yield rowOf(range, key, value);
  } finally {
    await file.close();
  }
}
