/** Chooses the key range whose compaction gains most. All functions are pure, and take samples in key order. */
import { firstWhere, type KeyRange } from "@rhea/common";
import type { RowSample } from "./row-samples.js";

/** The range of one manual compaction, with its dead samples. */
export interface Piece extends KeyRange {
  readonly dead: readonly RowSample[];
  readonly liveBytes: number;
}

/** What compacting a sample's rows gains; negative for rows that would only be rewritten. */
export type Gain = (sample: RowSample) => number;

/** Bounds the time of one compaction, for which a shutdown waits. Dead rows are only read, and count a quarter. */
const MAX_PIECE_BYTES = 32 << 20;
/** Reading this many bytes of a table costs about as much as skipping a row. */
export const BYTES_PER_ROW = 1_024;

export const isDead = ({ newestBytes }: RowSample): boolean => newestBytes !== undefined;

export const bytesOf = (samples: readonly RowSample[]): number => samples.reduce((sum, { bytes }) => sum + bytes, 0);

export const inKeyOrder = (samples: readonly RowSample[]): RowSample[] =>
  samples.toSorted((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));

/** The bytes of a dead sample that no newer row makes up for. LevelDB compacts by size, so it leaves these behind. */
const deletedBytes = ({ bytes, rowBytes, newestBytes = 0 }: RowSample): number =>
  rowBytes === 0 ? bytes : bytes * Math.max(0, 1 - newestBytes / rowBytes);

/** Positive where a third of the bytes are deleted. */
export const deletedGain: Gain = (sample) => (isDead(sample) ? deletedBytes(sample) : -sample.bytes / 2);

/** Also positive where half are overwritten. Those of level 0 do not count, because LevelDB soon compacts it anyway. */
export const spaceGain: Gain = (sample) =>
  isDead(sample) && sample.table?.level !== 0 ? (deletedBytes(sample) + sample.bytes) / 2 : deletedGain(sample);

/** For a disk that is nearly full. */
export const urgentSpaceGain: Gain = (sample) => (isDead(sample) ? sample.bytes : -sample.bytes / 16);

/** In rows. Positive where an iterator passes more tombstones than live rows. */
export const tombstoneGain: Gain = (sample) =>
  isDead(sample) ? (sample.rowBytes === 0 ? sample.rows : 0) : -Math.max(sample.rows, sample.bytes / BYTES_PER_ROW);

/** Also counts what else a scan has to skip: recent versions of any dead row, and the blocks of deleted ones. */
export const scanGain: Gain = (sample) => {
  if (!isDead(sample)) return tombstoneGain(sample);
  return sample.table === undefined ? sample.rows : tombstoneGain(sample) + deletedBytes(sample) / BYTES_PER_ROW;
};

/**
 * The first piece of the run of samples with the greatest gain (Kadane's algorithm), if that is at least `minGain`. It
 * lies in one of the ranges or among the dead rows next to it, which LevelDB's iterators skip before they see the
 * bound.
 */
export function bestPiece(
  samples: readonly RowSample[],
  ranges: readonly KeyRange[],
  gain: Gain,
  minGain: number,
): Piece | undefined {
  const isDeadAt = (at: number): boolean => samples[at]?.newestBytes !== undefined;
  let best: { readonly from: number; readonly to: number; readonly sum: number } | undefined;
  for (const range of ranges) {
    let [first, end] = indexesOf(samples, range);
    while (isDeadAt(first - 1)) first--;
    while (isDeadAt(end)) end++;
    let [from, sum] = [first, 0];
    samples.slice(first, end).forEach((sample, index) => {
      if (sum <= 0) [from, sum] = [first + index, 0];
      sum += gain(sample);
      if (sum >= minGain && sum > (best?.sum ?? 0)) best = { from, to: first + index + 1, sum };
    });
  }
  return best && pieceOf(samples, best.from, best.to);
}

/** The piece that begins at the range's first dead sample. */
export function firstPiece(samples: readonly RowSample[], range: KeyRange): Piece | undefined {
  const [first, end] = indexesOf(samples, range);
  const live = samples.slice(first, end).findIndex(isDead);
  return live < 0 ? undefined : pieceOf(samples, first + live, end);
}

function indexesOf(samples: readonly RowSample[], { start, end }: KeyRange): [first: number, end: number] {
  return [firstWhere(samples, ({ key }) => key >= start), firstWhere(samples, ({ key }) => end !== "" && key >= end)];
}

/** It reaches to the neighbouring samples, because dead rows may lie anywhere in between. */
function pieceOf(samples: readonly RowSample[], from: number, to: number): Piece {
  const taken: RowSample[] = [];
  let bytes = 0;
  for (const sample of samples.slice(from, to)) {
    taken.push(sample);
    if ((bytes += isDead(sample) ? sample.bytes / 4 : sample.bytes) >= MAX_PIECE_BYTES) break;
  }
  const next = samples[from + taken.length];
  return {
    start: samples[from - 1]?.key ?? "",
    end: next ? `${next.key}\0` : "",
    dead: taken.filter(isDead),
    liveBytes: bytesOf(taken.filter((sample) => !isDead(sample))),
  };
}
