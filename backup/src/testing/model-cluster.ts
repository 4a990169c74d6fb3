/** For tests: a cluster in memory whose splits, merges, restarts and read failures happen exactly when a test says. */
import { RheaError, decodeRowBlock, encodeRowBlock, type Clock, type RowChange, type KeyRange } from "@rhea/common";
import type { Cut, CutRegion, CutSource } from "../cut/cut.js";
import { endsAfter } from "../cut/key-ranges.js";
import { readPoint } from "../repository/read-blocks.js";
import { resolvePoint } from "../repository/resolve.js";
import type { PointSelector, Repository } from "../repository/restore-point.js";

const contains = (range: KeyRange, key: string): boolean => range.start <= key && endsAfter(range, key);

export class ModelCluster implements CutSource {
  readonly #clock: Clock;
  readonly #changedAt = new Map<string, number>();
  readonly rows = new Map<string, string>();
  clusterId = 7;
  restoredFrom = "";
  bootstrappedAtMs = 0;
  skipped: Cut["skipped"];
  storeBoots = ["first"];
  storeTimesMs = (): number[] => [];
  regions = [{ start: "", end: "", revision: 1, trackedFromRevision: 0 }];
  /** The region of this key is a gap in every cut. */
  leaderless: string | undefined;
  /** Runs before each block is read. */
  onRead: ((region: CutRegion, isFullCopy: boolean) => Promise<void> | undefined) | undefined;
  /** The start keys of the regions that were read in full. */
  readonly copies: string[] = [];
  openCuts = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** An undefined value deletes the key. */
  write(key: string, value: string | undefined): void {
    for (const region of this.regions) if (contains(region, key)) this.#changedAt.set(key, ++region.revision);
    if (value === undefined) this.rows.delete(key);
    else this.rows.set(key, value);
  }

  split(key: string): void {
    this.regions = this.regions.flatMap((region) =>
      contains(region, key) && region.start !== key
        ? [
            { ...region, end: key },
            { ...region, start: key },
          ]
        : [region],
    );
  }

  /** Merges the region of `key` with the next. */
  merge(key: string): void {
    const at = this.regions.findIndex((region) => contains(region, key));
    const [left, right] = this.regions.slice(at);
    if (left === undefined || right === undefined) return;
    const revision = Math.max(left.revision, right.revision) + 1;
    this.regions.splice(at, 2, { start: left.start, end: right.end, revision, trackedFromRevision: revision });
  }

  async take(): Promise<Cut> {
    const { clusterId, storeBoots, leaderless, onRead, copies } = this;
    const [rows, changedAt] = [new Map(this.rows), new Map(this.#changedAt)];
    const isGap = (range: KeyRange) => leaderless !== undefined && contains(range, leaderless);
    this.openCuts++;
    return {
      clusterId,
      restoredFrom: this.restoredFrom,
      bootstrappedAtMs: this.bootstrappedAtMs,
      skipped: this.skipped,
      storeBoots,
      timeMs: this.#clock.wallMs(),
      storeTimesMs: this.storeTimesMs(),
      regions: this.regions
        .filter((region) => !isGap(region))
        .map((region, regionId) => ({ ...region, regionId, regionTimeMs: 0, sequenceFloor: 0, approximateBytes: 1 })),
      gaps: this.regions.filter(isGap).map(({ start, end }) => ({ start, end, reason: "no leader" })),
      async *read(region, since) {
        if (since === undefined) copies.push(region.start);
        else if (since < region.trackedFromRevision) throw new RheaError("COMPACTED", "not tracked");
        const keys =
          since === undefined ? [...rows.keys()] : [...changedAt].filter(([, at]) => at > since).map(([key]) => key);
        for (const key of keys.filter((each) => contains(region, each)).sort()) {
          await onRead?.(region, since === undefined);
          const value = rows.get(key);
          const row: RowChange =
            value === undefined
              ? { kind: "delete", key: `d${key}` }
              : { kind: "put", key: `d${key}`, value: Buffer.from(value), expiresAtMs: Infinity };
          yield { bytes: encodeRowBlock([row]), rowCount: 1 };
        }
      },
      close: async () => {
        this.openCuts--;
      },
    };
  }
}

/** The rows of a point that a {@link ModelCluster} archived. */
export async function archivedRows(repository: Repository, selector?: PointSelector): Promise<Record<string, string>> {
  const rows = new Map<string, string>();
  for await (const { range, bytes } of readPoint(repository, await resolvePoint(repository, selector))) {
    for (const row of decodeRowBlock(bytes)) {
      if (row.kind === "deleteRange" || !contains(range, row.key.slice(1))) continue;
      if (row.kind === "put") rows.set(row.key.slice(1), row.value.toString());
      else rows.delete(row.key.slice(1));
    }
  }
  return Object.fromEntries(rows);
}
