/**
 * The engine snapshots that local peers have pinned for replica consistency checks. They are hashed one at a time and
 * only on request, so log replay costs nothing. Unrequested ones expire.
 */
import { RheaError, type TimerHandle } from "@rhea/common";
import type { ConfState } from "@rhea/raft";
import type { StoreEnvironment } from "../../base/api.js";
import { createBackgroundYielder, createYielder } from "../../base/time-slices.js";
import type { RegionDescriptor } from "../../format/descriptor.js";
import type { KvEngine } from "../../kv/engine.js";
import type { Overlay } from "../../overlay/overlay.js";
import { pinState, type PinnedState } from "../pinned-state.js";
import { digestState, type RegionDigest } from "./digest.js";

/** A state is released if it is not requested for this long. The leader polls twice a second. */
const FORGET_MS = 30_000;
/** Limit on the pinned states whose digest nobody has requested; the oldest goes. Requested ones do not count. */
const MAX_PINNED = 64;

/** The status of a comparison's local digest. */
export type DigestResult =
  | { readonly kind: "reading" }
  | { readonly kind: "done"; readonly digest: RegionDigest }
  /** This replica will never have the digest. */
  | { readonly kind: "missing"; readonly why: string };

/** The log index of a comparison, and the region's metadata at that index. */
export interface PinnedPosition {
  readonly comparisonId: number;
  readonly index: number;
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
}

interface Entry extends PinnedPosition {
  state: PinnedState | undefined;
  result: DigestResult;
  isWanted: boolean;
  /** It is read without sleeps. */
  isUnthrottled: boolean;
  readonly end: AbortController;
  timer: TimerHandle | undefined;
}

const READING: DigestResult = { kind: "reading" };

/** What pinning needs from a region. */
interface ComparedRegion {
  readonly regionId: number;
  readonly appliedIndex: number;
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly context: { readonly kv: KvEngine; readonly overlay: Pick<Overlay, "flush"> };
}

/** Holds the latest pinned state of each region. */
export class PinnedStates {
  readonly #env: StoreEnvironment;
  readonly #entries = new Map<number, Entry>();
  /** Resolves when nothing is read any more. */
  #reading: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Pins a region's applied state. Its next entries wait for one flush. */
  async pin(region: ComparedRegion, comparisonId: number): Promise<void> {
    const { regionId, appliedIndex: index, descriptor, confState } = region;
    if (this.#isClosed) return;
    this.#forget(regionId);
    const entry: Entry = {
      comparisonId,
      index,
      descriptor,
      confState,
      state: undefined,
      result: READING,
      isWanted: false,
      isUnthrottled: false,
      end: new AbortController(),
      timer: undefined,
    };
    this.#entries.set(regionId, entry);
    this.#forgetLater(regionId, entry);
    try {
      await region.context.overlay.flush();
      entry.state = await pinState(region);
    } catch (error) {
      // The disk has failed, or the peer goes; the region learns of it by itself.
      entry.result = { kind: "missing", why: RheaError.from(error).message };
      return;
    }
    if (entry.end.signal.aborted) await this.#release(entry);
    else if (entry.isWanted) this.#read(entry);
    else this.#evict();
  }

  /** Undefined: this comparison is not known here. */
  positionOf(regionId: number, comparisonId: number): PinnedPosition | undefined {
    const entry = this.#entries.get(regionId);
    return entry?.comparisonId === comparisonId ? entry : undefined;
  }

  /** Returns the digest, or begins to read the state for it. Undefined: this comparison is not known here. */
  result(regionId: number, comparisonId: number, isUnthrottled = false): DigestResult | undefined {
    const entry = this.#entries.get(regionId);
    if (entry?.comparisonId !== comparisonId) return undefined;
    this.#forgetLater(regionId, entry);
    if (!entry.isWanted) {
      entry.isWanted = true;
      entry.isUnthrottled = isUnthrottled;
      if (entry.state !== undefined) this.#read(entry);
    }
    return entry.result;
  }

  /** Forgets everything; resolves when the engine is not read any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const regionId of [...this.#entries.keys()]) this.#forget(regionId);
    await this.#reading;
  }

  #read(entry: Entry): void {
    this.#reading = this.#reading.then(async () => {
      const { state } = entry;
      if (state === undefined || entry.end.signal.aborted) return;
      const throttle = (entry.isUnthrottled ? createYielder : createBackgroundYielder)(
        this.#env.clock,
        this.#env.scheduler,
      );
      const ended = new Promise<never>((_resolve, reject) => {
        const why = new RheaError("CANCELLED", "it is no longer needed");
        entry.end.signal.addEventListener("abort", () => reject(why));
      });
      const maybeYield = (): Promise<void> => Promise.race([throttle(), ended]);
      ended.catch(() => undefined);
      try {
        entry.result = { kind: "done", digest: await digestState(state, maybeYield) };
      } catch (thrown) {
        const { code, message } = RheaError.from(thrown);
        entry.result = { kind: "missing", why: message };
        if (code !== "CANCELLED") this.#logUnreadable(entry, message);
      }
      await this.#release(entry);
    });
  }

  /** The other stores only learn that this replica was not compared, as if it were unreachable. */
  #logUnreadable({ descriptor: { regionId } }: Entry, why: string): void {
    const what = `region ${regionId}: its data here could not be read for a comparison: ${why}: check the disk`;
    this.#env.logger.log("error", what, { regionId });
  }

  #forgetLater(regionId: number, entry: Entry): void {
    entry.timer?.cancel();
    entry.timer = this.#env.scheduler.setTimer(FORGET_MS, () => {
      if (this.#entries.get(regionId) === entry) this.#forget(regionId);
    });
  }

  #evict(): void {
    const pinned = [...this.#entries].filter(([, { state, isWanted }]) => state !== undefined && !isWanted);
    for (const [regionId] of pinned.slice(0, Math.max(0, pinned.length - MAX_PINNED))) this.#forget(regionId);
  }

  #forget(regionId: number): void {
    const entry = this.#entries.get(regionId);
    if (entry === undefined) return;
    this.#entries.delete(regionId);
    entry.timer?.cancel();
    entry.end.abort();
    // Release the state only after the running and queued reads have finished.
    this.#reading = this.#reading.then(() => this.#release(entry));
  }

  async #release(entry: Entry): Promise<void> {
    const { state } = entry;
    entry.state = undefined;
    await state?.snapshot.close();
  }
}
