/** Where a read goes and how old its answer may be: what the options of client and call come to. Pure. */
import { RheaError } from "@rhea/common";
import { whole } from "./option-range.js";

/**
 * Which replica a read asks. The answer is linearizable with each of them: a follower or learner first asks its leader how far it must have applied.
 * - `leader`: the one that the client knows as the leader.
 * - `nearest`: the one that shares the most of the client's `labels`; among equals, the one with the shortest round trip.
 * - `any`: all in turn.
 */
export type ReadFrom = "leader" | "nearest" | "any";

/** The options of one read that say where it goes and how old its answer may be. */
export interface ReadModeOptions {
  /** Default true: linearizable. False: any live replica answers at once, also without a quorum, with no bound on age. */
  readonly readOnlySafe?: boolean | undefined;
  /** Default: the client's. If that replica lags, is silent or refuses, the read goes to the leader. */
  readonly readFrom?: ReadFrom | undefined;
  /**
   * The answer may lack the writes that were acknowledged in the last so many ms before the call, and no others. That saves the replica most of its
   * questions to the leader. A whole number in 0..86,400,000; default 0: linearizable. Not together with `readOnlySafe: false`.
   */
  readonly maxStalenessMs?: number | undefined;
}

export interface ReadMode {
  /** For the store, as in `Read`. */
  readonly stale: boolean;
  readonly maxStalenessMs: number | undefined;
  /** For the sender, as in `Operation`. */
  readonly isStale: boolean;
  readonly prefers: Exclude<ReadFrom, "leader"> | undefined;
}

const MAX_STALENESS_MS = 86_400_000;

const linearizable = (prefers: ReadMode["prefers"]): ReadMode => ({
  stale: false,
  maxStalenessMs: undefined,
  isStale: false,
  prefers,
});
/** Made once, so that a plain read allocates nothing for its mode. */
const LINEARIZABLE = { leader: linearizable(undefined), nearest: linearizable("nearest"), any: linearizable("any") };

/** Throws INVALID_ARGUMENT. */
export function checkReadFrom(value: unknown): ReadFrom {
  if (value === "leader" || value === "nearest" || value === "any") return value;
  throw new RheaError("INVALID_ARGUMENT", `option readFrom: ${String(value)} given, expected leader, nearest or any`);
}

/** `fallback`: the client's `readFrom`. Throws INVALID_ARGUMENT. */
export function readModeOf(options: ReadModeOptions | undefined, fallback: ReadFrom): ReadMode {
  if (options === undefined) return LINEARIZABLE[fallback];
  const { readOnlySafe, readFrom, maxStalenessMs } = options;
  const mode = LINEARIZABLE[readFrom === undefined ? fallback : checkReadFrom(readFrom)];
  if (maxStalenessMs === undefined) {
    // A read that needs no leader goes to it only if the call itself says so.
    return readOnlySafe === false ? { ...mode, stale: true, isStale: readFrom !== "leader" } : mode;
  }
  if (readOnlySafe === false) {
    const why = "the first bounds the age of the answer, the second does not: give one of them";
    throw new RheaError("INVALID_ARGUMENT", `options maxStalenessMs and readOnlySafe: false: ${why}`);
  }
  return { ...mode, maxStalenessMs: whole(maxStalenessMs, "maxStalenessMs", 0, 0, MAX_STALENESS_MS) };
}
