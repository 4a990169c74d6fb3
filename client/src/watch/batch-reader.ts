/**
 * Reads a range's changes in batches that each end at one instant, for atomic watches, caches and the gateway.
 *
 * Long polls detect that something has changed. The reader then takes a cut, which is a position in every region's
 * changelog at one instant with no transaction half applied, and reads each changelog up to it. Within one region, a
 * page that the store marks as consistent needs no cut. A changelog is ordered by step, which rises with the revision.
 */
import { RheaError, coversRange } from "@rhea/common";
import type { ChangeMark, KeyChange } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import type { Range } from "../keys.js";
import { currentPosition } from "../snapshots/cut.js";
import { compactedAt } from "./compacted.js";
import { pageBytesFor } from "./first-pages.js";
import { PageRequests, markBeforeChanges, type Halves, type Page } from "./page-requests.js";
import { advance, clipTo, coalesce, isSameMark, rangeOf, type Part, type Position } from "./position.js";
import type { Retries } from "./retries.js";

/** A contended cut delays writers, so the next one waits for a multiple of its duration, within these bounds. */
const CUT_PAUSE = { factor: 4, minMs: 50, maxMs: 1_000 } as const;
/** Approximate memory of a change beside its key and values. */
const CHANGE_OVERHEAD_BYTES = 512;

export interface Batch {
  /** The changes of disjoint ranges, each oldest first. There is at least one change. */
  readonly logs: readonly (readonly KeyChange[])[];
  /** The range of each log, within one part of `end`. */
  readonly ranges: readonly Range[];
  readonly end: Position;
  /** With `isByPage`: the region has further changes already. */
  readonly more?: boolean;
}

export interface BatchOptions {
  readonly withPrevious: boolean;
  readonly maxBatchBytes: number;
  readonly progressMs: number;
  /** Called between batches, at most twice per `progressMs`, when every region has responded. */
  readonly onProgress?: () => void;
  /** Each page of a region is a batch, which can end within a transaction. */
  readonly isByPage?: boolean;
  /** Called with the size of all changes that the reader holds, whenever that changes. May throw to fail the reader. */
  readonly onHold?: (bytes: number) => void;
}

const sizeOf = ({ key, value, previous }: KeyChange): number =>
  CHANGE_OVERHEAD_BYTES + key.length + value.length + (previous?.length ?? 0);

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
  readonly #responses: { readonly poll: Part; readonly response: Page | Halves; readonly bytes: number }[] = [];
  /** Invariant: the sum of the bytes of `#responses`. */
  #responseBytes = 0;
  /** Of the changes that have been read up to a cut. */
  #batchBytes = 0;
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
    this.#batchBytes = 0;
    this.#reportHold();
    if (this.#options.isByPage === true) return;
    this.#confirmed.clear();
    for (const part of end) this.#confirmed.add(idOf(part));
    for (const id of this.#polls.keys()) if (!this.#confirmed.has(id)) this.#polls.delete(id);
  }

  /** `next` rejects with the first reason given. */
  close(reason: RheaError): void {
    this.#stop.abort(reason);
    this.#requests.close();
    this.#polls.clear();
    this.#responses.length = 0;
    this.#wake?.();
  }

  /** Returns a batch if a poll has brought a whole one, and undefined if the changes need a cut. */
  async #waitForChanges(): Promise<Batch | undefined> {
    for (;;) {
      this.#stop.signal.throwIfAborted();
      let hasChanges = false;
      for (let next = this.#responses.shift(); next !== undefined; next = this.#responses.shift()) {
        const { poll, response, bytes } = next;
        this.#responseBytes -= bytes;
        const page = this.#accept(poll, response);
        if (page?.oldest !== undefined) throw await this.#compacted(page, page.oldest);
        if (page === undefined || page.changes.length === 0) continue;
        if (this.#options.isByPage === true || (page.isConsistent && this.#position.length === 1)) {
          const end = [...this.#position];
          advance(end, { ...poll, from: page.next });
          return { logs: [page.changes], ranges: [poll], end, more: page.more };
        }
        hasChanges = true;
      }
      this.#reportHold();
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
    const part = { ...poll, from: markBeforeChanges(poll.from, response) };
    advance(this.#position, part);
    if (response.changes.length > 0 || response.more || response.oldest !== undefined) return response;
    this.#confirmed.add(id);
    if (this.#options.isByPage === true) this.#joinLeft(part);
    return response;
  }

  /** After a region merge, joins two parts that are at the same mark. An atomic reader leaves that to its next cut. */
  #joinLeft({ start, end, from }: Part): void {
    const left = start === "" ? undefined : this.#position.find((part) => part.end === start);
    if (left === undefined || !isSameMark(left.from, from)) return;
    const route = this.#ctx.router.get(left.start);
    if (route === undefined || !coversRange(route, left.start, end)) return;
    this.#polls.delete(idOf(left));
    coalesce(this.#position, { start: left.start, end, from });
  }

  async #poll(poll: Part): Promise<void> {
    const isWanted = (): boolean => this.#polls.get(idOf(poll)) === poll;
    // With several regions, the poll of an atomic reader only signals a change.
    const regions = this.#position.length;
    const maxBytes = regions === 1 || this.#options.isByPage === true ? pageBytesFor(regions) : 1;
    const attempt = (isRetry: boolean) => this.#requests.poll(poll, isRetry ? 0 : this.#options.progressMs, maxBytes);
    this.#polls.set(idOf(poll), poll);
    try {
      const response = await this.#retries.run({ key: poll.start, isWanted, attempt });
      if (!isWanted()) return;
      const bytes = "changes" in response ? response.changes.reduce((sum, change) => sum + sizeOf(change), 0) : 0;
      this.#responses.push({ poll, response, bytes });
      this.#responseBytes += bytes;
      this.#reportHold();
      this.#wake?.();
    } catch (thrown) {
      if (isWanted()) this.close(RheaError.from(thrown));
    }
  }

  #reportHold(): void {
    if (!this.#stop.signal.aborted) this.#options.onHold?.(this.#responseBytes + this.#batchBytes);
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
    const pageBytes = pageBytesFor(unread.length);
    return {
      logs: await Promise.all(unread.map(({ part, untilStep }) => this.#read(part, untilStep, pageBytes))),
      ranges: unread.map(({ part }) => part),
      end,
    };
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
  async #read(part: Part, untilStep: number, pageBytes: number): Promise<KeyChange[]> {
    const log: KeyChange[] = [];
    let { from } = part;
    do {
      const request = { ...part, from };
      const response = await this.#retry(part, () => this.#requests.poll(request, 0, pageBytes));
      if (!("changes" in response)) {
        const halves = response.map((half) => this.#read({ ...half, from: request.from }, untilStep, pageBytes));
        return log.concat(...(await Promise.all(halves))).sort((a, b) => a.step - b.step);
      }
      if (response.oldest !== undefined) throw await this.#compacted(part, response.oldest);
      for (const change of response.changes) {
        if (change.step >= untilStep) break;
        this.#charge(change);
        log.push(change);
      }
      this.#reportHold();
      // Without more, the page ends at the head. That is before the cut only if a forced recovery has lost writes.
      if (!response.more) break;
      from = response.next;
    } while (from.step < untilStep);
    return log;
  }

  #charge(change: KeyChange): void {
    const { maxBatchBytes } = this.#options;
    this.#batchBytes += sizeOf(change);
    if (this.#batchBytes <= maxBatchBytes) return;
    const advice = "resume with a higher limit or with atomic set to false, or read the keys again";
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
