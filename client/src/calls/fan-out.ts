/**
 * Runs a call on several regions: divides it into one part per region, and sends the parts in parallel. If a region
 * splits while its part is in flight, only that part is divided again.
 *
 * Writes stay exactly-once. Each part is a command with its own sequence number (seq), assigned when it is first sent.
 * For example, a part with the keys a and x is sent as seq 7, and its region splits at "m":
 *
 *     earlier attempts                         new parts
 *     all refused (an epoch error)             {a} as seq 8, {x} as seq 9
 *     one may have been applied (a timeout)    {a} as seq 7, {x} as seq 7
 *
 * In the second case, the part was either applied whole before the split, or never will be, because its epoch is
 * outdated. A split copies the session table, so both regions recognize seq 7 as a duplicate, or both apply it once.
 * Fresh seqs could apply the part twice, and overwrite what other clients wrote in between.
 *
 * A seq stays outstanding until its last part has a response. If the two regions merge again meanwhile, the merged
 * region keeps their session tables apart.
 */
import { RheaError, coversRange } from "@rhea/common";
import type { KvResult } from "@rhea/proto";
import { covers, type Route } from "../routing/route.js";
import type { CallOptions } from "../options.js";
import { Operation, type Span } from "../sending/operation.js";
import { encodeCommand, submit, type CommandBody, type CallContext } from "./call-context.js";

/** What a piece of a call touches: one key, or a range. Latin-1. */
export interface Piece {
  readonly start: string;
  /** Present: the range [start, end), an empty end is the end of the keyspace. Absent: the key `start`. */
  readonly end?: string;
  /** Position in the call's list, where it has one. */
  readonly index?: number;
}

export interface PartFailure<P extends Piece> {
  /** 0 where no region was found. */
  readonly regionId: number;
  readonly pieces: readonly P[];
  /** Whether a write may have been applied anyway. */
  readonly maybeApplied: boolean;
  readonly error: RheaError;
}

/** How a call works on its parts. */
export interface FanOutWork<P extends Piece> {
  readonly name: string;
  /** The command of one part. Absent for reads. */
  readonly command?: ((pieces: readonly P[]) => CommandBody) | undefined;
  /** The read of one part. Absent for writes. */
  readonly read?: (pieces: readonly P[]) => NonNullable<Operation["read"]>;
  readonly isStale?: boolean;
  readonly prefers?: Operation["prefers"];
  /** Pieces per part at most; default unlimited. Only for reads: a write is atomic per region. */
  readonly maxPieces?: number;
  /** Clips a range to one region. Absent for keys. */
  readonly clip?: ((piece: P, start: string, end: string) => P) | undefined;
  /**
   * Handles one part's response. A thrown error is classified like a store's: it fails the part, or the part is retried
   * and this is called again.
   */
  onResponse(pieces: readonly P[], result: KvResult, operation: Operation): void;
}

/**
 * Runs a call on all its regions, and resolves with the failed parts once all have ended. A read's first failure
 * cancels its other parts.
 */
export function fanOut<P extends Piece>(
  ctx: CallContext,
  pieces: readonly P[],
  work: FanOutWork<P>,
  options: CallOptions | undefined,
): Promise<PartFailure<P>[]> {
  return new Promise((resolve) => new FanOut(ctx, work, options, resolve).run(pieces));
}

class FanOut<P extends Piece> {
  readonly #ctx: CallContext;
  readonly #work: FanOutWork<P>;
  readonly #options: CallOptions | undefined;
  readonly #finish: (failures: PartFailure<P>[]) => void;
  readonly #failures: PartFailure<P>[] = [];
  readonly #reads: Operation[] = [];
  /**
   * The unfinished parts, plus one while `run` is sending. A part that is divided sends its successors before it is
   * subtracted, so this reaches 0 exactly once.
   */
  #open = 0;

  constructor(
    ctx: CallContext,
    work: FanOutWork<P>,
    options: CallOptions | undefined,
    finish: (failures: PartFailure<P>[]) => void,
  ) {
    this.#ctx = ctx;
    this.#work = work;
    this.#options = options;
    this.#finish = finish;
  }

  run(pieces: readonly P[]): void {
    this.#open++;
    const parts = partition(pieces, this.#ctx, this.#work);
    try {
      // Check for all parts up front, so that the limit cannot reject half of a call.
      this.#ctx.sender.requireCapacity(parts.length);
      for (const part of parts) this.#send(part, undefined, undefined);
    } catch (error) {
      this.#failures.push({ regionId: 0, pieces, maybeApplied: false, error: RheaError.from(error) });
    }
    this.#close();
  }

  #close(): void {
    if (--this.#open === 0) this.#finish(this.#failures);
  }

  /** Splits a part again by the currently cached routes. */
  #distribute(pieces: readonly P[], parent: Operation): void {
    const parts = partition(pieces, this.#ctx, this.#work);
    const identity = parent.maybeApplied ? parent.identity : undefined;
    // Share before releasing: once a seq has no reference, stores may forget that they have applied it.
    if (identity !== undefined) for (let i = 0; i < parts.length; i++) identity.session.share(identity.seq);
    if (parent.identity !== undefined) parent.identity.session.end(parent.identity.seq);
    for (const part of parts) this.#send(part, parent, identity);
  }

  #send(pieces: readonly P[], parent: Operation | undefined, identity: Operation["identity"]): void {
    const first = pieces[0];
    if (first === undefined) return;
    this.#open++;
    const { command, read } = this.#work;
    const operation: Operation = new Operation({
      name: this.#work.name,
      routeKey: first.start,
      encode: command && ((pending) => encodeCommand(this.#ctx, pending, command(pieces))),
      read: read?.(pieces),
      isStale: this.#work.isStale ?? false,
      prefers: parent === undefined ? this.#work.prefers : parent.prefers,
      span: this.#span(pieces),
      decode: (result) => this.#work.onResponse(pieces, result, operation),
      resolve: () => this.#close(),
      reject: (error) => this.#fail(pieces, operation, error),
    });
    operation.identity = identity;
    if (!operation.isWrite) this.#reads.push(operation);
    try {
      if (parent === undefined) submit(this.#ctx, operation, this.#options);
      else this.#ctx.sender.resubmit(operation, parent);
    } catch (error) {
      identity?.session.end(identity.seq);
      this.#fail(pieces, operation, RheaError.from(error));
    }
  }

  #span(pieces: readonly P[]): Span {
    return {
      fits: (route) => pieces.every((piece) => isWithin(route, piece)),
      divide: (operation) => {
        this.#distribute(pieces, operation);
        this.#close();
      },
    };
  }

  #fail(pieces: readonly P[], operation: Operation, error: RheaError): void {
    if (error.code === "BATCH_TOO_LARGE" && this.#work.read !== undefined && pieces.length > 1) {
      // The values together exceed a message: ask for half at a time.
      const half = Math.ceil(pieces.length / 2);
      this.#send(pieces.slice(0, half), operation, undefined);
      this.#send(pieces.slice(half), operation, undefined);
    } else {
      const maybeApplied = operation.isWrite && (operation.maybeApplied || error.details.maybeApplied === true);
      this.#failures.push({ regionId: operation.route?.regionId ?? 0, pieces, maybeApplied, error });
      for (const other of this.#reads.splice(0)) this.#ctx.sender.cancel(other);
    }
    this.#close();
  }
}

function isWithin(route: Route, piece: Piece): boolean {
  return piece.end === undefined ? covers(route, piece.start) : coversRange(route, piece.start, piece.end);
}

/** Groups pieces by cached route. Pieces without a route form one part until a lookup completes. */
function partition<P extends Piece>(pieces: readonly P[], ctx: CallContext, work: FanOutWork<P>): P[][] {
  const byRoute = new Map<Route | undefined, P[][]>();
  const add = (route: Route | undefined, piece: P): void => {
    const parts = byRoute.getOrInsertComputed(route, () => []);
    const last = parts[parts.length - 1];
    if (last !== undefined && last.length < (work.maxPieces ?? Infinity)) last.push(piece);
    else parts.push([piece]);
  };
  for (const piece of pieces) {
    if (piece.end === undefined || work.clip === undefined) add(ctx.router.get(piece.start), piece);
    else clipByRegion(piece, piece.end, ctx, work.clip, add);
  }
  // `flat` is several times slower.
  const all: P[][] = [];
  for (const parts of byRoute.values()) for (const part of parts) all.push(part);
  return all;
}

function clipByRegion<P extends Piece>(
  piece: P,
  end: string,
  ctx: CallContext,
  clip: (piece: P, start: string, end: string) => P,
  add: (route: Route | undefined, piece: P) => void,
): void {
  let { start } = piece;
  for (;;) {
    const route = ctx.router.get(start);
    if (route === undefined || coversRange(route, start, end)) {
      add(route, clip(piece, start, end));
      return;
    }
    add(route, clip(piece, start, route.end));
    start = route.end;
  }
}
