/**
 * Gives a new cluster without PD the newest feature level before its first write, even if some of its stores have not
 * started. The poll cannot, because a store that does not answer may run an older build.
 *
 * Each store remembers the level of the build that created its data, and sends it in its raft handshakes. If a majority
 * of each region's first voters were created at a level, no older build has ever had a quorum without one of them. A
 * store that meets an older one lowers its own level for good, so the cluster then waits for the poll.
 *
 * A handshake precedes every vote, so a leader has the level before it proposes anything.
 */
import { FEATURE_LEVEL } from "@rhea/proto";
import { FIRST_LEVEL_KEY } from "../format/keys.js";
import { decodeJsonRecord, encodeJsonRecord } from "../format/region-record.js";
import type { Overlay } from "../overlay/overlay.js";
import type { ActiveFeatureLevel } from "./feature-level.js";

interface Options {
  readonly storeId: number;
  /** The stores of each first region's voters. */
  readonly firstVoters: readonly (readonly number[])[];
  /** This start creates the store's data. */
  readonly isNew: boolean;
  readonly overlay: Pick<Overlay, "get" | "put" | "scheduleFlush">;
  readonly active: Pick<ActiveFeatureLevel, "adopt">;
}

export class FirstLevel {
  readonly #options: Options;
  readonly #met = new Set<number>();
  #level = 0;

  /** Throws CORRUPTION. */
  constructor(options: Options) {
    this.#options = options;
    const record = options.overlay.get(FIRST_LEVEL_KEY);
    if (record !== undefined) this.#level = (decodeJsonRecord(record, "first level") as { level: number }).level;
    else if (options.isNew) this.#set(FEATURE_LEVEL);
    this.meet(options.storeId, this.#level);
  }

  /** The lowest level at which this store, or any that it has met, was created; 0: by 0.4.0 or earlier. */
  get level(): number {
    return this.#level;
  }

  /** Takes the level from another store's handshake. */
  meet(storeId: number, level: number): void {
    const { firstVoters, active } = this.#options;
    if (level < this.#level) this.#set(level);
    this.#met.add(storeId);
    const hasMajority = (voters: readonly number[]) =>
      voters.filter((voter) => this.#met.has(voter)).length > voters.length / 2;
    if (firstVoters.every(hasMajority)) active.adopt(this.#level);
  }

  #set(level: number): void {
    this.#level = level;
    this.#options.overlay.put(FIRST_LEVEL_KEY, encodeJsonRecord({ level }));
    this.#options.overlay.scheduleFlush();
  }
}
