/** Resolves client and call options into a read mode: which replica serves the read, and how stale it may be. Pure. */
import { RheaError } from "@rhea/common";
import { integerOption } from "./option-range.js";

/**
 * Which replica serves a read. All choices are linearizable: a follower or learner first gets a ReadIndex from its
 * leader.
 * - `leader`: the one that the client knows as the leader.
 * - `nearest`: the one that shares the most of the client's `labels`; among equals, the one with the shortest round
 *   trip.
 * - `any`: round robin.
 */
export type ReadFrom = "leader" | "nearest" | "any";

/** The options of one read that say where it goes and how old its answer may be. */
export interface ReadModeOptions {
  /**
   * Default true: linearizable. False: any live replica answers at once, also without a quorum, with no bound on age.
   * An embedded node prefers its own.
   */
  readonly readOnlySafe?: boolean | undefined;
  /** Default: the client's. If that replica lags, is unresponsive or rejects it, the read goes to the leader. */
  readonly readFrom?: ReadFrom | undefined;
  /**
   * Bounded staleness: the result may lack only writes acknowledged within this many ms before the call. That saves
   * most ReadIndex requests. A whole number in 0..86,400,000; default 0: linearizable. Not together with
   * `readOnlySafe: false`.
   */
  readonly maxStalenessMs?: number | undefined;
}

export interface ReadMode {
  /** For the store, as in `Read`. */
  readonly stale: boolean;
  readonly maxStalenessMs: number | undefined;
  /** For the sender, as in `Operation`. */
  readonly isStale: boolean;
  /** `localOrAny`: the client's `any`, which gives way to a local replica. A call's own does not. */
  readonly prefers: Exclude<ReadFrom, "leader"> | "localOrAny" | undefined;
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
    if (readOnlySafe !== false) return mode;
    const prefers = readFrom === undefined && fallback === "any" ? "localOrAny" : mode.prefers;
    // A read that needs no leader goes to it only if the call itself says so.
    return { ...mode, stale: true, isStale: readFrom !== "leader", prefers };
  }
  if (readOnlySafe === false) {
    const why = "the first bounds the age of the answer, the second does not: give one of them";
    throw new RheaError("INVALID_ARGUMENT", `options maxStalenessMs and readOnlySafe: false: ${why}`);
  }
  return { ...mode, maxStalenessMs: integerOption(maxStalenessMs, "maxStalenessMs", 0, 0, MAX_STALENESS_MS) };
}

/** Whether a read of several keys must see one instant. Throws INVALID_ARGUMENT. */
export function wantsOneInstant(
  options: { readonly consistent?: boolean | undefined } | undefined,
  mode: ReadMode,
): boolean {
  const mayBeStale = mode.stale || (mode.maxStalenessMs ?? 0) > 0;
  if (!mayBeStale || options?.consistent !== true) return options?.consistent ?? !mayBeStale;
  const why =
    "with readOnlySafe: false or maxStalenessMs, each region may lag by another amount: give only one of them";
  throw new RheaError("INVALID_ARGUMENT", `option consistent: ${why}`);
}
