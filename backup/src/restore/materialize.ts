/**
 * Merges a restore point's full copies and increments into sorted rows. Full copies are sorted already and are
 * streamed; only the increments go through scratch space.
 */
import { decodeRowBlock, firstWhere, isInRange, type RowChange, type KeyRange } from "@rhea/common";
import { engineRange, userKeyOf, ROW_KINDS, rowPrefixes } from "@rhea/proto";
import { readBlocks, readPoint } from "../repository/read-blocks.js";
import type { BlockRef, PointRange, Repository, RestorePoint } from "../repository/restore-point.js";
import { ChangeSorter } from "./change-sorter.js";
import { committedWrites, type CommittedWrite } from "./intents.js";
import { changesIn, containsKey, intersectionOf, mergeJoin, overlapping, overlay, unionOf } from "./layers.js";
import type { Batches, KeyChange, Layer } from "./layers.js";
import { memoryScratch, type Scratch } from "./scratch.js";

const { values, keyspaces, sequences, intents, txnRecords, versions } = ROW_KINDS;
export const NAMESPACE = { values: values.prefix, keyspaces: keyspaces.prefix, sequences: sequences.prefix };
export const INTENTS = intents.prefix;
const TXN_RECORDS = txnRecords.prefix;
export const ALL_KEYS: KeyRange = { start: "", end: "" };

export interface MaterializedRow {
  /** The user's key in Latin-1, without the namespace. */
  readonly key: string;
  readonly value: Buffer;
  /** The time that the row had left at the point. Undefined if it never expires. */
  readonly ttlMs: number | undefined;
  /** Tells apart the rows of one key's versions. */
  readonly slot?: number;
}

export interface MaterializeOptions {
  /** Default: all keys. */
  readonly range?: KeyRange;
  /** Default: all namespaces. */
  readonly namespaces?: readonly string[];
  /** Default: memory. */
  readonly scratch?: Scratch;
  /** How many bytes of increments are sorted in memory at a time. */
  readonly memtableBytes?: number;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

export interface MaterializedPoint {
  /** The point's ranges that overlap the requested range. */
  readonly ranges: readonly PointRange[];
  /** An upper bound on the bytes of keys and values in the values' namespace. */
  readonly valueBytes: number;
  /** The same for the rows of keyspaces. */
  readonly keyspaceBytes: number;
  /** The unexpired rows of a namespace in key order. Can be called repeatedly. */
  rows(namespace: string, range?: KeyRange): Batches<MaterializedRow>;
  /** The values as the regions had them: without the committed writes, and with those whose `ttlMs` has run out. */
  storedValues(range: KeyRange): Batches<MaterializedRow>;
  /** The writes that `rows` includes although their regions had not applied them yet, in key order. */
  readonly committedWrites: readonly CommittedWrite[];
  /**
   * Frees the scratch space. It must be idempotent, because a restore closes a point twice if it is both the chosen and
   * the newest.
   */
  close(): Promise<void>;
}

/** The engine keys that a block of a full copy contributes. */
interface CopySpan extends KeyRange {
  readonly block: BlockRef;
}

const isSameBlock = (a: BlockRef, b: BlockRef): boolean => a.offset === b.offset && a.object.name === b.object.name;

/**
 * Reads and checks every object that the range needs, so a damaged backup fails here. Its values hold each transaction
 * whole or not at all.
 */
export async function materializePoint(
  repository: Repository,
  point: RestorePoint,
  options: MaterializeOptions = {},
): Promise<MaterializedPoint> {
  const { range: wanted = ALL_KEYS, namespaces = rowPrefixes("restored") } = options;
  if (!namespaces.includes(NAMESPACE.values)) return materializeRows(repository, point, wanted, namespaces, options);
  const needed = [...namespaces, ...rowPrefixes("resolved")];
  const materialized = await materializeRows(repository, point, wanted, needed, options);
  // A transaction's record is at its primary key, which is its highest key, so it can lie beyond the requested range.
  async function* recordsIn(range: KeyRange): Batches<MaterializedRow> {
    const isMaterialized = wanted.end === "" || range.end <= wanted.end;
    const source = isMaterialized ? materialized : await materializeRows(repository, point, range, [TXN_RECORDS], {});
    try {
      yield* source.rows(TXN_RECORDS, range);
    } finally {
      if (!isMaterialized) await source.close();
    }
  }
  try {
    const writes = await committedWrites(point, materialized.rows(INTENTS), recordsIn);
    return writes.length === 0 ? materialized : withWrites(materialized, writes);
  } catch (error) {
    await materialized.close();
    throw error;
  }
}

function withWrites(materialized: MaterializedPoint, writes: readonly CommittedWrite[]): MaterializedPoint {
  async function* writesIn({ start, end } = ALL_KEYS): Batches<CommittedWrite> {
    yield writes.filter(({ key }) => isInRange(key, start, end));
  }
  const newer = (row: MaterializedRow | undefined, write: CommittedWrite | undefined): MaterializedRow | undefined =>
    write === undefined ? row : write.value && { key: write.key, value: write.value, ttlMs: write.ttlMs };
  return {
    ...materialized,
    committedWrites: writes,
    valueBytes: writes.reduce(
      (sum, { key, value }) => sum + key.length + (value?.length ?? 0),
      materialized.valueBytes,
    ),
    rows(namespace, range) {
      const rows = materialized.rows(namespace, range);
      return namespace === NAMESPACE.values ? mergeJoin(rows, writesIn(range), newer) : rows;
    },
  };
}

/** Leaves transactions as they are. `layer` has the rows by engine key, with deletes and expired ones. */
export async function materializeRows(
  repository: Repository,
  point: RestorePoint,
  wanted: KeyRange,
  namespaces: readonly string[],
  options: MaterializeOptions,
): Promise<MaterializedPoint & { readonly layer: Layer }> {
  const clipsOf = (range: KeyRange): KeyRange[] =>
    namespaces.flatMap((each) => intersectionOf(engineRange(each, range), engineRange(each, wanted)) ?? []);
  const ranges = point.ranges.filter((range) => clipsOf(range).length > 0);
  const totalBytes = ranges.reduce((sum, { blocks }) => blocks.reduce((part, { bytes }) => part + bytes, sum), 0);
  const sorter = new ChangeSorter(options.scratch ?? memoryScratch(), options.memtableBytes);
  const spans: CopySpan[] = [];
  let [doneBytes, valueBytes, keyspaceBytes] = [0, 0, 0];
  try {
    for await (const { block, bytes, isCopy, owners } of distinctBlocks(repository, point, ranges)) {
      const clips = unionOf(owners.flatMap(clipsOf));
      const rows = clipRows(decodeRowBlock(bytes), clips);
      if (isCopy) spans.push(...clips.flatMap((clip) => spansOf(block, changesIn(rows, clip))));
      else await sorter.add(rows);
      for (const row of rows) {
        if (row.kind !== "put") continue;
        if (row.key.startsWith(NAMESPACE.values)) valueBytes += row.key.length - 1 + row.value.length;
        else if (row.key.startsWith(NAMESPACE.keyspaces)) keyspaceBytes += row.key.length - 1 + row.value.length;
      }
      doneBytes += block.bytes * owners.length;
      options.onProgress?.(doneBytes, totalBytes);
    }
    const [copies, changes] = [copyLayer(repository, spans), await sorter.finish()];
    const layer = changes === undefined ? copies : overlay(copies, changes);
    return {
      layer,
      ranges,
      valueBytes,
      keyspaceBytes,
      rows: (namespace, range = wanted) => liveRows(layer.read(engineRange(namespace, range)), ranges),
      storedValues: (range) => liveRows(layer.read(engineRange(NAMESPACE.values, range)), ranges, -Infinity),
      committedWrites: [],
      close: () => sorter.close(),
    };
  } catch (error) {
    await sorter.close();
    throw error;
  }
}

/** The ranges that a split has made share their older blocks. Decoding those once keeps the time linear. */
async function* distinctBlocks(repository: Repository, point: RestorePoint, ranges: readonly PointRange[]) {
  const blocksRead = new Map<PointRange, number>();
  let group: { block: BlockRef; bytes: Buffer; isCopy: boolean; owners: PointRange[] } | undefined;
  for await (const { range, block, bytes } of readPoint(repository, point, ranges)) {
    const index = blocksRead.get(range) ?? 0;
    blocksRead.set(range, index + 1);
    const isCopy = index < range.copyBlockCount;
    if (group?.isCopy === isCopy && isSameBlock(group.block, block)) {
      group.owners.push(range);
      continue;
    }
    if (group !== undefined) yield group;
    group = { block, bytes, isCopy, owners: [range] };
  }
  if (group !== undefined) yield group;
}

function clipRows(rows: Iterable<RowChange>, clips: readonly KeyRange[]): RowChange[] {
  const clipped: RowChange[] = [];
  for (const row of rows) {
    if (row.kind === "deleteRange")
      for (const part of clips.flatMap((clip) => intersectionOf(clip, row) ?? [])) clipped.push({ ...row, ...part });
    else if (containsKey(clips, row.key)) clipped.push(row);
  }
  return clipped;
}

function spansOf(block: BlockRef, rows: readonly KeyChange[]): CopySpan[] {
  const [first, last] = [rows[0], rows.at(-1)];
  return first === undefined || last === undefined ? [] : [{ block, start: first.key, end: `${last.key}\0` }];
}

function copyLayer(repository: Repository, unsorted: readonly CopySpan[]): Layer {
  const spans = unsorted.toSorted((a, b) => (a.start < b.start ? -1 : 1));
  let readers = 0;
  return {
    deletedRanges: [],
    async *read(range) {
      const needed = overlapping(spans, range);
      const blocks = needed.map(({ block }) => block);
      let index = 0;
      readers++;
      try {
        for await (const bytes of readBlocks(repository, blocks, { isReread: true, readerCount: () => readers })) {
          const span = needed[index++];
          const clip = span && intersectionOf(span, range);
          if (clip !== undefined) yield changesIn(decodeRowBlock(bytes), clip);
        }
      } finally {
        readers--;
      }
    },
  };
}

export function regionTimeAt(ranges: readonly PointRange[], key: string): number {
  return ranges[firstWhere(ranges, ({ start }) => start > key) - 1]?.regionTimeMs ?? 0;
}

async function* liveRows(
  batches: Batches<KeyChange>,
  ranges: readonly PointRange[],
  minTtlMs = 1,
): Batches<MaterializedRow> {
  for await (const batch of batches) {
    const rows: MaterializedRow[] = [];
    for (const row of batch) {
      if (row.kind !== "put") continue;
      const key = userKeyOf(row.key);
      const ttlMs = row.expiresAtMs === Infinity ? undefined : Math.ceil(row.expiresAtMs - regionTimeAt(ranges, key));
      if (row.key.startsWith(versions.prefix))
        rows.push({ key, value: row.value, ttlMs, slot: row.key.charCodeAt(row.key.length - 1) });
      else if (ttlMs === undefined || ttlMs >= minTtlMs) rows.push({ key, value: row.value, ttlMs });
    }
    yield rows;
  }
}
