/**
 * The states that this store's peers fixed for comparisons. They are read one after the other, when somebody asks: what is replayed after a
 * restart costs nothing. What nobody asks for is forgotten.
 */
import { RheaError, type TimerHandle } from "@rhea/common";
import type { ConfState } from "@rhea/raft";
import type { StoreEnvironment } from "../engine/api.js";
import { createBackgroundPacer } from "../engine/pacer.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import { pinState, type FixedState } from "../region/fixed-state.js";
import { digestState, type RegionDigest } from "./digest.js";

/** A state that nobody asked for in this time is given up; whoever compares asks twice a second. */
const FORGET_MS = 30_000;
/** States pinned in the engine at a time; the oldest goes. */
const MAX_PINNED = 64;

/** What can be said of a comparison's digest here. */
export type DigestAnswer =
  | { readonly kind: "reading" }
  | { readonly kind: "done"; readonly digest: RegionDigest }
  /** There will be none. */
  | { readonly kind: "missing"; readonly why: string };

/** The place in a region's log where a comparison stands, and the region there. */
export interface FixedPlace {
  readonly comparisonId: number;
  readonly index: number;
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
}

interface Entry extends FixedPlace {
  state: FixedState | undefined;
  answer: DigestAnswer;
  isWanted: boolean;
  readonly end: AbortController;
  timer: TimerHandle | undefined;
}

const READING: DigestAnswer = { kind: "reading" };

/** What is needed of a region to fix its state. */
interface ComparedRegion {
  readonly regionId: number;
  readonly appliedIndex: number;
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly context: { readonly kv: KvEngine; readonly overlay: Pick<Overlay, "flush"> };
}

/** One store's fixed states, the newest of each region. */
export class FixedStates {
  readonly #env: StoreEnvironment;
  readonly #entries = new Map<number, Entry>();
  /** Resolves when nothing is read any more. */
  #reading: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Fixes what a region has applied; its next entries wait for as long as a flush takes. */
  async fix(region: ComparedRegion, comparisonId: number): Promise<void> {
    const { regionId, appliedIndex: index, descriptor, confState } = region;
    if (this.#isClosed) return;
    this.#forget(regionId);
    const entry: Entry = {
      comparisonId,
      index,
      descriptor,
      confState,
      state: undefined,
      answer: READING,
      isWanted: false,
      end: new AbortController(),
      timer: undefined,
    };
    this.#entries.set(regionId, entry);
    this.#forgetLater(regionId, entry);
    try {
      await region.context.overlay.flush();
      entry.state = await pinState(region);
    } catch (error) {
      // The disk has failed, or the peer goes; the region hears of it by itself.
      entry.answer = { kind: "missing", why: RheaError.from(error).message };
      return;
    }
    if (entry.end.signal.aborted) await this.#release(entry);
    else if (entry.isWanted) this.#read(entry);
    else this.#makeRoom();
  }

  /** Undefined: this comparison is not known here. */
  placeOf(regionId: number, comparisonId: number): FixedPlace | undefined {
    const entry = this.#entries.get(regionId);
    return entry?.comparisonId === comparisonId ? entry : undefined;
  }

  /** Answers with the digest, or begins to read the state for it. Undefined: this comparison is not known here. */
  answer(regionId: number, comparisonId: number): DigestAnswer | undefined {
    const entry = this.#entries.get(regionId);
    if (entry?.comparisonId !== comparisonId) return undefined;
    this.#forgetLater(regionId, entry);
    if (!entry.isWanted) {
      entry.isWanted = true;
      if (entry.state !== undefined) this.#read(entry);
    }
    return entry.answer;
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
      const rest = createBackgroundPacer(this.#env.clock, this.#env.scheduler);
      const ended = new Promise<never>((_resolve, reject) => {
        const why = new RheaError("CANCELLED", "it is no longer needed");
        entry.end.signal.addEventListener("abort", () => reject(why));
      });
      const pace = (): Promise<void> => Promise.race([rest(), ended]);
      ended.catch(() => undefined);
      try {
        entry.answer = { kind: "done", digest: await digestState(state, pace) };
      } catch (thrown) {
        const { code, message } = RheaError.from(thrown);
        entry.answer = { kind: "missing", why: message };
        if (code !== "CANCELLED") this.#logUnreadable(entry, message);
      }
      await this.#release(entry);
    });
  }

  /** The others only hear that this replica was not compared, as if it were away. */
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

  #makeRoom(): void {
    const pinned = [...this.#entries].filter(([, { state, isWanted }]) => state !== undefined && !isWanted);
    for (const [regionId] of pinned.slice(0, Math.max(0, pinned.length - MAX_PINNED))) this.#forget(regionId);
  }

  #forget(regionId: number): void {
    const entry = this.#entries.get(regionId);
    if (entry === undefined) return;
    this.#entries.delete(regionId);
    entry.timer?.cancel();
    entry.end.abort();
    // What is being read, or waits for that, is released behind it.
    this.#reading = this.#reading.then(() => this.#release(entry));
  }

  async #release(entry: Entry): Promise<void> {
    const { state } = entry;
    entry.state = undefined;
    await state?.snapshot.close();
  }
}
