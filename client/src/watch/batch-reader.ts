/**
 * Reads a range's changes in batches that each end at one instant, for atomic watches and caches.
 *
 * Long polls detect that something has changed. The reader then takes a cut, which is a position in every region's
 * changelog at one instant with no transaction half applied, and reads each changelog up to it. Within one region, a
 * page that the store marks as consistent needs no cut. A changelog is ordered by step, which rises with the revision.
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { WATCH_LIMITS, type ChangeMark, type KeyChange } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import type { Range } from "../keys.js";
import { currentPosition } from "../snapshots/cut.js";
import { compactedAt } from "./compacted.js";
import { pageBytesFor } from "./first-pages.js";
import { PageRequests, type Halves, type Page } from "./page-requests.js";
import { advance, clipTo, isSameMark, rangeOf, type Part, type Position } from "./position.js";
import type { Retries } from "./retries.js";

/** A contended cut delays writers, so the next one waits for a multiple of its duration, within these bounds. */
const CUT_PAUSE = { factor: 4, minMs: 50, maxMs: 1_000 } as const;
/** Approximate memory of a change beside its key and values. */
const CHANGE_OVERHEAD_BYTES = 512;

export interface Batch {
  /** The changes of disjoint ranges, each oldest first. There is at least one change. */
  readonly logs: readonly (readonly KeyChange[])[];
  readonly end: Position;
}

export interface BatchOptions {
  readonly withPrevious: boolean;
  readonly maxBatchBytes: number;
  readonly progressMs: number;
  /** Called between batches, at most twice per `progressMs`, when every region has responded. */
  readonly onProgress?: () => void;
}

/** The state of reading one batch. */
interface Budget {
  readonly pageBytes: number;
  usedBytes: number;
}

const idOf = ({ start, end }: Range): string => `${start.length}:${start}${end}`;

export class BatchReader {
  readonly #ctx: CallContext;
  readonly #retries: Retries;
  readonly #options: BatchOptions;
  readonly #requests: PageRequests;
  readonly #stop = new AbortController();
  /** Invariant: only `commit` moves the position past a change. */
  #position: Part[];
  /** Long polls by range. They outlive a batch, because a cancelled poll would stay parked on its store. */
  readonly #polls = new Map<string, Part>();
  readonly #responses: { readonly poll: Part; readonly response: Page | Halves }[] = [];
  /** The ranges that have caught up since the last progress notification. */
  readonly #confirmed = new Set<string>();
  #progressAtMs: number;
  #nextCutMs = 0;
  #wake: (() => void) | undefined;

  constructor(ctx: CallContext, retries: Retries, options: BatchOptions, position: Position) {
    this.#ctx = ctx;
    this.#retries = retries;
    this.#options = options;
    this.#requests = new PageRequests(ctx, options.withPrevious);
    this.#position = [...position];
    this.#progressAtMs = ctx.clock.monotonicMs();
  }

  get position(): Position {
    return this.#position;
  }

  /**
   * Waits for a batch, which must be committed before the next call. Any error closes the reader. Errors must keep
   * their codes: after COMPACTED, BATCH_TOO_LARGE or INVALID_ARGUMENT, a cache lists its keys again instead of failing.
   */
  async next(): Promise<Batch> {
    try {
      for (;;) {
        const batch = (await this.#waitForChanges()) ?? (await this.#readToCut());
        if (batch.logs.some((log) => log.length > 0)) return batch;
        this.commit(batch);
      }
    } catch (thrown) {
      this.close(RheaError.from(thrown));
      throw RheaError.from(this.#stop.signal.reason);
    }
  }

  /** Moves the position to the end of a batch. */
  commit({ end }: Batch): void {
    this.#position = [...end];
    this.#confirmed.clear();
    for (const part of end) this.#confirmed.add(idOf(part));
    for (const id of this.#polls.keys()) if (!this.#confirmed.has(id)) this.#polls.delete(id);
  }

  /** `next` rejects with the first reason given. */
  close(reason: RheaError): void {
    this.#stop.abort(reason);
    this.#requests.close();
    this.#polls.clear();
    this.#wake?.();
  }

  /** Returns a batch if a poll has brought a whole one, and undefined if the changes need a cut. */
  async #waitForChanges(): Promise<Batch | undefined> {
    for (;;) {
      this.#stop.signal.throwIfAborted();
      let hasChanges = false;
      for (const { poll, response } of this.#responses.splice(0)) {
        const page = this.#accept(poll, response);
        if (page?.oldest !== undefined) throw await this.#compacted(page, page.oldest);
        if (page === undefined || page.changes.length === 0) continue;
        if (page.isConsistent && this.#position.length === 1)
          return { logs: [page.changes], end: [{ ...poll, from: page.next }] };
        hasChanges = true;
      }
      this.#reportProgress();
      this.#stop.signal.throwIfAborted();
      if (hasChanges) return undefined;
      for (const part of this.#position) if (!this.#polls.has(idOf(part))) void this.#poll(part);
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** Advances a part up to its first change. Returns the page, unless the part must be polled again. */
  #accept(poll: Part, response: Page | Halves): Page | undefined {
    const id = idOf(poll);
    if (this.#polls.get(id) !== poll) return undefined;
    this.#polls.delete(id);
    if (!isSameMark(clipTo(this.#position, poll)[0]?.from, poll.from)) return undefined;
    if (!("changes" in response)) {
      for (const half of response) advance(this.#position, { ...half, from: poll.from });
      return undefined;
    }
    const [first] = response.changes;
    const from = first === undefined ? response.next : { ...response.next, step: first.step, key: EMPTY_BYTES };
    if (first === undefined || first.step > poll.from.step) advance(this.#position, { ...poll, from });
    if (first === undefined && !response.more) this.#confirmed.add(id);
    return response;
  }

  async #poll(poll: Part): Promise<void> {
    const isWanted = (): boolean => this.#polls.get(idOf(poll)) === poll;
    // With several regions a poll only signals a change.
    const maxBytes = this.#position.length === 1 ? WATCH_LIMITS.pageBytes : 1;
    const attempt = (isRetry: boolean) => this.#requests.poll(poll, isRetry ? 0 : this.#options.progressMs, maxBytes);
    this.#polls.set(idOf(poll), poll);
    try {
      const response = await this.#retries.run({ key: poll.start, isWanted, attempt });
      this.#responses.push({ poll, response });
      this.#wake?.();
    } catch (thrown) {
      if (isWanted()) this.close(RheaError.from(thrown));
    }
  }

  #reportProgress(): void {
    const nowMs = this.#ctx.clock.monotonicMs();
    if (nowMs - this.#progressAtMs < this.#options.progressMs / 2) return;
    if (!this.#position.every((part) => this.#confirmed.has(idOf(part)))) return;
    this.#confirmed.clear();
    this.#progressAtMs = nowMs;
    this.#options.onProgress?.();
  }

  async #readToCut(): Promise<Batch> {
    const end = await this.#takeCut();
    const unread = end.flatMap((cut) =>
      clipTo(this.#position, cut)
        .filter(({ from }) => !isSameMark(from, cut.from))
        .map((part) => ({ part, untilStep: cut.from.step })),
    );
    const budget = { pageBytes: pageBytesFor(unread.length), usedBytes: 0 };
    return { logs: await Promise.all(unread.map(({ part, untilStep }) => this.#read(part, untilStep, budget))), end };
  }

  async #takeCut(): Promise<Position> {
    const { clock, scheduler } = this.#ctx;
    const { signal } = this.#stop;
    while (!signal.aborted && clock.monotonicMs() < this.#nextCutMs) {
      const timer = scheduler.setTimer(Math.ceil(this.#nextCutMs - clock.monotonicMs()), () => this.#wake?.());
      await new Promise<void>((resolve) => (this.#wake = resolve));
      timer.cancel();
    }
    const range = rangeOf(this.#position);
    return this.#retry(range, async () => {
      const startMs = clock.monotonicMs();
      const cut = await currentPosition(this.#ctx, range, { signal });
      const nowMs = clock.monotonicMs();
      const { factor, minMs, maxMs } = CUT_PAUSE;
      this.#nextCutMs = nowMs + Math.min(Math.max(factor * (nowMs - startMs), minMs), maxMs);
      return cut;
    });
  }

  /** Reads a part's changes before a step. Later splits and merges do not matter, because a key's steps only rise. */
  async #read(part: Part, untilStep: number, budget: Budget): Promise<KeyChange[]> {
    const log: KeyChange[] = [];
    let { from } = part;
    do {
      const request = { ...part, from };
      const response = await this.#retry(part, () => this.#requests.poll(request, 0, budget.pageBytes));
      if (!("changes" in response)) {
        const halves = response.map((half) => this.#read({ ...half, from: request.from }, untilStep, budget));
        return log.concat(...(await Promise.all(halves))).sort((a, b) => a.step - b.step);
      }
      if (response.oldest !== undefined) throw await this.#compacted(part, response.oldest);
      for (const change of response.changes) {
        if (change.step >= untilStep) break;
        this.#charge(budget, change);
        log.push(change);
      }
      // Without more, the page ends at the head. That is before the cut only if a forced recovery has lost writes.
      if (!response.more) break;
      from = response.next;
    } while (from.step < untilStep);
    return log;
  }

  #charge(budget: Budget, { key, value, previous }: KeyChange): void {
    const { maxBatchBytes } = this.#options;
    budget.usedBytes += CHANGE_OVERHEAD_BYTES + key.length + value.length + (previous?.length ?? 0);
    if (budget.usedBytes <= maxBatchBytes) return;
    const advice = "resume with a higher limit or without atomic, or read the keys again";
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `watch: the pending changes exceed maxBatchBytes (${maxBatchBytes}): ${advice}`,
    );
  }

  #retry<T>({ start }: Range, attempt: () => Promise<T>): Promise<T> {
    return this.#retries.run({ key: start, isWanted: () => !this.#stop.signal.aborted, attempt });
  }

  #compacted({ start, end }: Range, from: ChangeMark): Promise<RheaError> {
    return compactedAt(this.#ctx, this.#requests, this.#position, { start, end, from });
  }
}
