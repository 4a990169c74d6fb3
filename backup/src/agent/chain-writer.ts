/**
 * Appends restore points to a chain (a base backup and its increments). Each round archives one consistent cut, a
 * cluster-wide snapshot.
 *
 * A round stores its data objects, then its manifest, then a marker by which readers notice a lost manifest: the head
 * for a segment's first manifest, and a commit marker for later ones. A crash thus never leaves a reference to a
 * missing object. The state advances only after all three are stored.
 */
import { EMPTY_BYTES, RheaError, type Environment } from "@rhea/common";
import type { Cut, CutSource } from "../cut/cut.js";
import { gapsError } from "../cut/key-ranges.js";
import { createObject } from "../objects/create-object.js";
import { encodeManifest, parseManifest, type Manifest, type Origin } from "../repository/manifest.js";
import {
  chainName,
  commitName,
  dataName,
  headName,
  manifestEntry,
  newSegment,
  type SegmentId,
} from "../repository/names.js";
import { RangeMap } from "../repository/range-map.js";
import { objectRef } from "../repository/read-blocks.js";
import {
  MAX_INTERVAL_MS,
  MAX_POINT_GAP_MS,
  type ClusterMetadata,
  type Repository,
} from "../repository/restore-point.js";
import { WRITER_GRACE_MS } from "../repository/retention.js";
import { BlockPacker } from "./block-packer.js";
import { MAX_CLOCK_STEP_MS, agreedTime } from "./cluster-clock.js";
import { copyRegions } from "./copy-regions.js";
import { findOrigin, newestManifest, pastOf, requireNotBehind } from "./history.js";
import { checkContinuity } from "./invariants.js";
import { planRegion, type RegionPlan } from "./plan-region.js";
import { UploadQueue } from "./upload-queue.js";

const IDLE_MANIFEST_INTERVAL_MS = MAX_POINT_GAP_MS - MAX_INTERVAL_MS;

/** A chain as of its manifest `last`. Later rounds update `ranges` in place, so only the newest state is valid. */
export interface ChainState {
  readonly last: Manifest;
  readonly ranges: RangeMap;
}

export interface ChainWriterOptions {
  readonly repository: Repository;
  readonly cuts: CutSource;
  readonly env: Pick<Environment, "rng">;
  /** PD's last response. */
  readonly metadata?: (() => ClusterMetadata | undefined) | undefined;
  /** Default: the name in the cluster's previous point. */
  readonly clusterName?: string | undefined;
  readonly isOnce?: boolean;
  /** A chain to continue, in a new segment: the part of a chain that one agent process writes. */
  readonly resume?: ChainState | undefined;
  /** The chain whose full copies a base may refer to. */
  readonly reuse?: () => ChainState | undefined;
  /** Gets each cut with the time that it is given. */
  readonly onCut?: (cut: Cut, agreedMs: number) => void;
  readonly signal?: AbortSignal | undefined;
  /** The bytes read in this round, and an estimate of its total. */
  readonly onProgress?: ((doneBytes: number, totalBytes: number) => void) | undefined;
}

function settingsOf(metadata: ClusterMetadata | undefined): string {
  return JSON.stringify([metadata?.config, metadata?.featureLevel]);
}

export class ChainWriter {
  readonly #options: ChainWriterOptions;
  readonly #uploads: UploadQueue;
  #segment: (SegmentId & { manifestCount: number; objectCount: number }) | undefined;
  #state: ChainState | undefined;
  /** A put that failed may have succeeded, so this manifest is retried unchanged before another cut is taken. */
  #pending: ChainState | undefined;
  /** The last manifest that was stored. It is not put again when only its head or commit marker failed. */
  #storedManifest: string | undefined;
  /** PD's `restoredFrom`, if that point was not found in this repository. */
  #foreignPoint: string | undefined;

  constructor(options: ChainWriterOptions) {
    this.#options = options;
    this.#uploads = new UploadQueue(options.repository);
    this.#state = options.resume;
  }

  /** The chain as of its last durable manifest. Undefined until there is one. */
  get state(): ChainState | undefined {
    return this.#state;
  }

  get segment(): SegmentId | undefined {
    return this.#segment;
  }

  /** Whether a base is being copied that has no manifest yet. */
  get isStartingChain(): boolean {
    return this.#segment !== undefined && this.#segment.chain !== this.#state?.last.entry.chain;
  }

  get hasPendingManifest(): boolean {
    return this.#pending !== undefined;
  }

  get storedBytes(): number {
    return this.#uploads.storedBytes;
  }

  /**
   * Archives a cut, and returns the chain's state, whose last point may have gaps. It starts a new chain if the cut
   * cannot continue this one. It may be called again after a failure, but not concurrently. `force` writes a point even
   * if the cluster is idle. A round without a new point returns the same state object, which `backupOnce` compares by
   * identity.
   */
  async round({ force = false } = {}): Promise<ChainState> {
    await this.#flush();
    const cut = await this.#options.cuts.take(this.#options.signal);
    try {
      if (cut.regions.length > 0) this.#pending = await this.#archive(await this.#dated(cut), force);
    } finally {
      await cut.close();
    }
    await (this.#pending === undefined ? this.#checkHead() : this.#flush());
    if (cut.regions.length === 0 || this.#state === undefined) throw gapsError(cut.gaps);
    return this.#state;
  }

  async #dated(cut: Cut): Promise<Cut> {
    const { repository, reuse, onCut } = this.#options;
    const isTie = agreedTime(cut) !== agreedTime(cut, Infinity);
    const previous = isTie
      ? ((this.#state ?? reuse?.())?.last ?? (await newestManifest(repository, cut.clusterId)))
      : undefined;
    const timeMs = agreedTime(cut, previous?.timeMs);
    onCut?.(cut, timeMs);
    return { ...cut, timeMs };
  }

  /** Abandons the chain if this writer's head is missing, as when the destination was emptied. */
  async #checkHead(): Promise<void> {
    const entry = this.#state?.last.entry;
    if (entry === undefined || entry.segment !== this.#segment?.segment) return;
    if ((await this.#options.repository.store.get(headName(entry))) !== undefined) return;
    this.#state = this.#pending = this.#segment = undefined;
    const summary = "the backup has disappeared from the destination, and needs a new base";
    throw new RheaError("NOT_FOUND", `${summary}: ${headName(entry)} is missing`, { details: { summary } });
  }

  async #flush(): Promise<void> {
    if (this.#pending === undefined) return;
    const { last, ranges } = this.#pending;
    await this.#uploads.flush();
    await this.#checkHead();
    const { store } = this.#options.repository;
    const { name, index } = last.entry;
    if (this.#storedManifest !== name) await this.#uploads.put(name, last.content);
    this.#storedManifest = name;
    if (index === 0) await createObject(store, headName(last.entry), Buffer.from(name));
    else await createObject(store, commitName(name), EMPTY_BYTES);
    ranges.apply(last);
    [this.#state, this.#pending] = [this.#pending, undefined];
  }

  /**
   * Returns `state` if its revisions are comparable with the cut's, it has the current key, and no retention can have
   * deleted it. Dates rise within a chain, so one that is dated in the future is not continued.
   */
  #ifUsable(state: ChainState | undefined, cut: Cut): ChainState | undefined {
    const isUsable =
      state?.last.clusterId === cut.clusterId &&
      state.last.keyId === this.#options.repository.codec.keyId &&
      state.last.storeBoots.some((boot) => cut.storeBoots.includes(boot)) &&
      state.last.timeMs - cut.timeMs <= MAX_CLOCK_STEP_MS &&
      cut.timeMs - state.last.timeMs < WRITER_GRACE_MS / 2;
    return isUsable ? state : undefined;
  }

  /** The origin is inherited, because the source's point expires and a rebuilt PD forgets it. */
  async #originOf(cut: Cut, previous: Manifest | undefined): Promise<Origin | undefined> {
    if (previous?.restoredFrom !== undefined || cut.restoredFrom === this.#foreignPoint) return previous?.restoredFrom;
    const origin = await findOrigin(this.#options.repository, cut);
    if (origin === undefined) this.#foreignPoint = cut.restoredFrom;
    return origin;
  }

  /** Returns the next manifest with the ranges that it is to be applied to, or undefined if the cluster is idle. */
  async #archive(cut: Cut, force: boolean): Promise<ChainState | undefined> {
    const { repository, env, isOnce = false, reuse, onProgress } = this.#options;
    const state = this.#ifUsable(this.#state, cut);
    const parent = state?.last;
    const ranges = state?.ranges ?? new RangeMap({ keepsChanges: false });
    const reusable = this.#state === undefined ? this.#ifUsable(reuse?.(), cut) : undefined;
    const previous = parent ?? reusable?.last ?? (await newestManifest(repository, cut.clusterId));
    if (previous !== undefined) requireNotBehind(cut, previous);
    const restoredFrom = await this.#originOf(cut, previous);
    const plans = cut.regions.map((region) => planRegion(region, ranges, reusable?.ranges));
    const earlier = (this.#state ?? reusable)?.last;
    const metadata =
      this.#options.metadata?.() ?? (earlier?.clusterId === cut.clusterId ? earlier.metadata : undefined);
    if (!force && parent !== undefined && isIdle(parent, cut, plans, metadata)) return undefined;

    // Times rise within a chain even if the clock steps back.
    const timeMs = Math.max(Math.ceil(cut.timeMs), (parent?.timeMs ?? 0) + 1);
    if (parent === undefined || this.#segment?.chain !== parent.entry.chain) {
      const id = newSegment(timeMs, env.rng);
      const chain = parent?.entry.chain ?? chainName(cut.clusterId, id, isOnce);
      this.#segment = { chain, segment: id, manifestCount: 0, objectCount: 0 };
    }
    const segment = this.#segment;
    const reused = plans.flatMap((plan) => (plan.kind === "reuse" ? plan.blocks : []));
    const packer = new BlockPacker(reused, (content) => {
      const name = dataName(segment, segment.objectCount++);
      this.#uploads.add(name, content);
      return objectRef(name, content);
    });
    const { updates, gaps } = await copyRegions(cut, plans, { packer, uploads: this.#uploads, onProgress });
    checkContinuity({ updates, gaps }, plans, ranges);
    // Full copies are never inlined, because a later chain may reuse them after this manifest is deleted.
    const inline = packer.finish({ mayInline: !updates.some(({ isFullCopy }) => isFullCopy) });
    const revisions = cut.regions.map(({ revision }) => revision);
    const body = {
      clusterId: cut.clusterId,
      timeMs,
      parent: parent?.self,
      keyId: repository.codec.keyId,
      storeBoots: cut.storeBoots,
      clusterName: this.#options.clusterName ?? previous?.clusterName,
      restoredFrom,
      ...pastOf(cut, previous),
      highestRevision: revisions.reduce((a, b) => Math.max(a, b), parent?.highestRevision ?? 0),
      metadata,
      gaps,
      objects: packer.objects,
      updates,
    };
    const entry = manifestEntry(segment, segment.manifestCount, timeMs, gaps.length === 0);
    // Parsing it back ensures that nothing is stored which readers would refuse.
    const last = parseManifest(entry, encodeManifest(body, inline));
    segment.manifestCount++;
    return { last, ranges };
  }
}

function isIdle(
  last: Manifest,
  cut: Cut,
  plans: readonly RegionPlan[],
  metadata: ClusterMetadata | undefined,
): boolean {
  const bounds = (gaps: Cut["gaps"]) => JSON.stringify(gaps, ["start", "end"]);
  return (
    cut.timeMs - last.timeMs < IDLE_MANIFEST_INTERVAL_MS &&
    plans.every(({ kind }) => kind === "unchanged" || kind === "state") &&
    bounds(cut.gaps) === bounds(last.gaps) &&
    cut.storeBoots.every((boot) => last.storeBoots.includes(boot)) &&
    settingsOf(metadata) === settingsOf(last.metadata)
  );
}
