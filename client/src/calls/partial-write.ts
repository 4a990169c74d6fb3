/** The error of a multi-region write that failed in whole or in part. It gives the outcome of each key. */
import { RheaError, quoteKey } from "@rhea/common";
import type { PartFailure, Piece } from "./fan-out.js";

/** How many regions, and how many keys of each outcome, the message names. */
const NAMED = 5;

const LASTING = ["PERMISSION_DENIED", "POLICY_VIOLATION"];

/** A key of the call's list, or a part of its range. */
export interface WriteTarget {
  /** The key's position in the list; 0 for a range. */
  readonly index: number;
  /** The key, or the start of the range. */
  readonly key: Buffer;
  /** For a range: its end, exclusive; empty is the end of the keyspace. Absent for a key. */
  readonly end?: Buffer;
}

/** The outcome of a call's keys. Each is in one of the lists. */
export interface WriteOutcome {
  /** Certainly written. */
  readonly applied: readonly WriteTarget[];
  /**
   * Certainly not written, and never will be by this call: an expectation did not hold, or nothing of it reached a log.
   */
  readonly notApplied: readonly WriteTarget[];
  /** Perhaps written: read them back before they are written again. */
  readonly unknown: readonly WriteTarget[];
}

export interface RegionFailure {
  /** 0 where no region was found. */
  readonly regionId: number;
  /** How many of the call's keys (or ranges) this part had. */
  readonly count: number;
  /** Whether this part may have been written despite the error. A part is written entirely or not at all. */
  readonly maybeApplied: boolean;
  readonly error: RheaError;
}

/**
 * A write over several regions of which some failed. `code` is that of a refusal by grants or a policy, or else of the
 * first failure; `failures` has one item per failed part, `outcome` says of every key what became of it.
 * `details.maybeApplied` is true unless it is certain that nothing was written.
 */
export class PartialWriteError extends RheaError {
  readonly failures: readonly RegionFailure[];
  readonly outcome: WriteOutcome;

  /**
   * `outcome` may be the number of keys in the call instead. The lists of {@link PartialWriteError.outcome} are then
   * empty.
   */
  constructor(
    name: string,
    outcome: WriteOutcome | number,
    failures: readonly (Omit<RegionFailure, "maybeApplied"> & { readonly maybeApplied?: boolean })[],
    first: RheaError,
  ) {
    const parts = failures.map((part) => ({
      ...part,
      maybeApplied: part.maybeApplied ?? part.error.details.maybeApplied === true,
    }));
    const { summary, maybeApplied } =
      typeof outcome === "number" ? summarizeCounts(outcome, parts) : summarizeKeys(name, outcome);
    const places = [...new Set(failures.map(({ regionId, error }) => `region ${regionId}: ${error.code}`))];
    super(
      first.code,
      `${name}: ${summary} (${places.slice(0, NAMED).join(", ")}${andMore(places)}): ${first.message}`,
      {
        details: { ...first.details, maybeApplied },
        cause: first,
      },
    );
    this.name = "PartialWriteError";
    this.failures = parts;
    this.outcome = typeof outcome === "number" ? { applied: [], notApplied: [], unknown: [] } : outcome;
    // Node prints all of an uncaught error's fields and ignores a custom inspect method, but it calls no getters.
    for (const field of ["failures", "outcome"] as const) {
      const value = this[field];
      Object.defineProperty(this, field, { get: () => value });
    }
  }
}

interface Summary {
  readonly summary: string;
  readonly maybeApplied: boolean;
}

function summarizeCounts(total: number, failures: readonly RegionFailure[]): Summary {
  const failed = failures.reduce((sum, { count }) => sum + count, 0);
  return { summary: `${failed} of ${total} not confirmed`, maybeApplied: failures.some((part) => part.maybeApplied) };
}

function summarizeKeys(name: string, { applied, notApplied, unknown }: WriteOutcome): Summary {
  const isDeletion = name.startsWith("delete");
  const done = isDeletion ? "deleted" : "written";
  const lists = [
    isDeletion && applied.length > 0 ? `only a part was deleted: ${namesOf(applied)}` : `${applied.length} ${done}`,
    ...(unknown.length === 0 ? [] : [`${unknown.length} possibly ${done}: ${namesOf(unknown)}`]),
    ...(notApplied.length === 0 ? [] : [`${notApplied.length} not ${done}: ${namesOf(notApplied)}`]),
  ];
  return { summary: lists.join("; "), maybeApplied: applied.length + unknown.length > 0 };
}

/** Collects the outcomes of the parts of one call. */
export class WriteRecord<P extends Piece> {
  readonly #name: string;
  readonly #applied: P[] = [];
  readonly #notApplied: P[] = [];

  /** `name`: of the call, for the message. */
  constructor(name: string) {
    this.#name = name;
  }

  /** A region has answered. `isApplied` false: it declined, and wrote nothing. */
  add(pieces: readonly P[], isApplied: boolean): void {
    for (const piece of pieces) (isApplied ? this.#applied : this.#notApplied).push(piece);
  }

  /** Throws {@link PartialWriteError} if a part failed. */
  end(failed: readonly PartFailure<P>[]): void {
    // A lasting refusal is the cause to report, because no repeat of the call could succeed.
    const first = failed.find(({ error }) => LASTING.includes(error.code)) ?? failed[0];
    if (first === undefined) return;
    const unknown = failed.filter(({ maybeApplied }) => maybeApplied).flatMap(({ pieces }) => pieces);
    const refused = failed.filter(({ maybeApplied }) => !maybeApplied).flatMap(({ pieces }) => pieces);
    const outcome = {
      applied: targetsOf(this.#applied),
      notApplied: targetsOf([...this.#notApplied, ...refused]),
      unknown: targetsOf(unknown),
    };
    const failures = failed.map(({ regionId, pieces, maybeApplied, error }) => ({
      regionId,
      count: pieces.length,
      maybeApplied,
      error,
    }));
    throw new PartialWriteError(this.#name, outcome, failures, first.error);
  }
}

function targetsOf(pieces: readonly Piece[]): WriteTarget[] {
  const targets = pieces.map(({ index = 0, start, end }) => ({
    index,
    key: Buffer.from(start, "latin1"),
    ...(end === undefined ? {} : { end: Buffer.from(end, "latin1") }),
  }));
  return targets.sort((a, b) => a.index - b.index || Buffer.compare(a.key, b.key));
}

function namesOf(targets: readonly WriteTarget[]): string {
  const names = targets.slice(0, NAMED).map(({ key, end }) => {
    return end === undefined ? quoteKey(key) : `[${quoteKey(key)}, ${end.length === 0 ? "end" : quoteKey(end)})`;
  });
  return names.join(", ") + andMore(targets);
}

function andMore({ length }: readonly unknown[]): string {
  return length > NAMED ? ` and ${length - NAMED} more` : "";
}
