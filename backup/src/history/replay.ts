/** Replays a chain point by point, and reads only the blocks of the regions that somebody tracks. */
import { RheaError, decodeRowBlock, isInRange, type RowChange, type KeyRange } from "@rhea/common";
import type { Chain } from "../repository/chain.js";
import { readLineage } from "../repository/lineage.js";
import type { Manifest } from "../repository/manifest.js";
import type { ManifestEntry } from "../repository/names.js";
import { isUnreadable, readBlocks, sliceBlock } from "../repository/read-blocks.js";
import type { BlockRef, Repository } from "../repository/restore-point.js";

/** Follows some rows of one region. */
export interface Tracker<State> {
  /** A key of the region, in Latin-1. */
  readonly key: string;
  /** False if a region with these bounds cannot have the rows. */
  canBeIn(region: KeyRange): boolean;
  /** Gets all changes of the region. Values are views of a large buffer, so copy what you keep. */
  apply(change: RowChange): void;
  /**
   * Called after the changes of each point that updates the region. The result is kept and reused for later points, so
   * it must never be modified. Undefined if these rows alone do not tell the state.
   */
  observe(regionTimeMs: number): State | undefined;
}

export interface Observation<State> {
  readonly entry: ManifestEntry;
  /** One for each tracker. Undefined where the point does not tell. */
  readonly states: readonly (State | undefined)[];
}

/** Covers every engine key, because each begins with a namespace letter. */
const DELETE_ALL: RowChange = { kind: "deleteRange", start: "", end: "\xff" };

/** Applies a change to a map of rows. `pick` returns what to keep of a row, if anything. */
export function applyTo<Row>(
  rows: Map<string, Row>,
  change: RowChange,
  pick: (row: Extract<RowChange, { kind: "put" }>) => Row | undefined,
): void {
  if (change.kind === "deleteRange") {
    for (const key of rows.keys()) if (isInRange(key, change.start, change.end)) rows.delete(key);
    return;
  }
  const row = change.kind === "put" ? pick(change) : undefined;
  if (row === undefined) rows.delete(change.key);
  else rows.set(change.key, row);
}

/** Yields each readable point up to `untilMs` once, in no particular order, and reports those that are not. */
export async function* replayChain<State>(
  { repository, onDamage }: { readonly repository: Repository; readonly onDamage: (problem: string) => void },
  chain: Chain,
  untilMs: number,
  newTrackers: () => readonly Tracker<State>[],
): AsyncGenerator<Observation<State>> {
  const seen = new Set<string>();
  // Two agents that resume a chain make it branch, so each segment's last point may be the tip of a branch.
  const tips = new Map(chain.entries.filter(({ timeMs }) => timeMs <= untilMs).map((entry) => [entry.segment, entry]));
  for (const tip of [...tips.values()].reverse()) {
    for (let end: ManifestEntry | undefined = tip; end !== undefined && !seen.has(end.name);) {
      try {
        for await (const observation of replayBranch(repository, chain, end, newTrackers())) {
          if (!seen.has(observation.entry.name)) yield observation;
          seen.add(observation.entry.name);
        }
      } catch (thrown) {
        if (!isUnreadable(thrown)) throw thrown;
        onDamage(RheaError.from(thrown).message);
        end = beforeMissingManifest(chain, end);
      }
    }
  }
}

/** The last point before a missing manifest in the segment of `end`. Later points cannot be traced back to the base. */
function beforeMissingManifest({ entries }: Chain, end: ManifestEntry): ManifestEntry | undefined {
  const own = entries.filter(({ segment, index }) => segment === end.segment && index <= end.index);
  return own[own.findIndex(({ index }, at) => index !== at) - 1];
}

async function* replayBranch<State>(
  repository: Repository,
  chain: Chain,
  tip: ManifestEntry,
  trackers: readonly Tracker<State>[],
): AsyncGenerator<Observation<State>> {
  const current = new Map<Tracker<State>, State | undefined>();
  for await (const manifest of readLineage(repository, chain, tip)) {
    const states: (State | undefined)[] = [];
    for (const tracker of trackers) {
      const hasKey = ({ start, end }: KeyRange): boolean => isInRange(tracker.key, start, end);
      const update = manifest.updates.find(hasKey);
      if (update !== undefined) {
        const isRelevant = tracker.canBeIn(update);
        if (update.isFullCopy || !isRelevant) tracker.apply(DELETE_ALL);
        for await (const bytes of blocksOf(repository, manifest, isRelevant ? update.blocks : []))
          for (const change of decodeRowBlock(bytes)) tracker.apply(change);
        current.set(tracker, tracker.observe(update.regionTimeMs));
      }
      states.push(manifest.gaps.some(hasKey) ? undefined : current.get(tracker));
    }
    yield { entry: manifest.entry, states };
  }
}

/** Most increments lie in the manifest, which is read already. */
function blocksOf(repository: Repository, { self, content }: Manifest, blocks: readonly BlockRef[]) {
  const isInline = blocks.every(({ object }) => object.name === self.name);
  return isInline ? blocks.map((block) => sliceBlock(content, block)) : readBlocks(repository, blocks);
}
