/**
 * A running watch: long-polls each region for pages of changes, and queues them for the caller's iterator. The position
 * never passes an event that the caller has not been given, so a resumed watch neither loses nor repeats one. Each
 * key's events arrive in order, but there is no order between regions.
 */
import { RheaError, coversRange } from "@rhea/common";
import type { ChangeMark, KeyChange } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { compactedAt, type CompactedError } from "./compacted.js";
import { eventOf, isEvent, type WatchEvent } from "./events.js";
import { pageBytesFor } from "./first-pages.js";
import type { Page, PageRequests, PageRequest } from "./page-requests.js";
import { advance, encodePosition, isSameMark, coalesce, type Part } from "./position.js";
import type { Retries } from "./retries.js";
import type { WatchPlan } from "./watch-options.js";

/**
 * Iterate over it once. It continues through leader changes, splits, merges and outages, and ends when it is closed or
 * the loop is left. The loop throws {@link CompactedError}, PERMISSION_DENIED (a grant or a certificate),
 * CLUSTER_MISMATCH, CANCELLED (the signal) or SHUTTING_DOWN (the client was closed).
 */
export interface Watch extends AsyncIterable<WatchEvent> {
  /**
   * Pass it as `from` to resume right after the last event that the loop was given; also in another process, and after
   * the watch has ended.
   */
  readonly position: string;
  /** True between `onStale` and `onRecovered`: a region cannot be reached, so its changes are delayed. */
  readonly isStale: boolean;
  /** Ends the loop without an error. Idempotent. */
  close(): void;
}

export interface WatchDependencies {
  readonly ctx: CallContext;
  readonly retries: Retries;
  readonly requests: PageRequests;
  readonly plan: WatchPlan;
  readonly clusterId: number;
}

export class RunningWatch implements Watch {
  readonly #deps: WatchDependencies;
  /** Covers the pages that were fully delivered. */
  readonly #position: Part[];
  /** Invariant: a region is polled again only after its last page has left this queue. */
  readonly #queue: (Page | "progress" | RheaError)[] = [];
  /** The page being delivered, and its last delivered event. */
  #delivering: { readonly page: Page; last: KeyChange | undefined } | undefined;
  #regions: number;
  /** Pending requests, by the end of their range. */
  readonly #pending = new Map<string, PageRequest>();
  /** Start keys of the ranges that have caught up since the last progress notification. */
  readonly #confirmed = new Set<string>();
  #progressAtMs: number;
  #wake: (() => void) | undefined;
  #ending: RheaError | "closed" | undefined;
  readonly #events = this.#deliver();
  readonly #onAbort = (): void => {
    this.#end(new RheaError("CANCELLED", "watch: cancelled by the caller", { cause: this.#deps.plan.signal?.reason }));
  };

  /** `first`: the first page of each part of `position`. */
  constructor(parts: WatchDependencies, position: Part[], first: readonly Page[]) {
    this.#deps = parts;
    this.#position = position;
    this.#regions = first.length;
    this.#progressAtMs = parts.ctx.clock.monotonicMs();
    parts.plan.signal?.addEventListener("abort", this.#onAbort, { once: true });
    for (const page of first) this.#take(page);
  }

  get position(): string {
    const position = [...this.#position];
    const { page, last } = this.#delivering ?? {};
    if (page !== undefined && last !== undefined) {
      // Changes are ordered by step and then by key, so appending a zero byte resumes just after the last event.
      const from = { ...page.next, step: last.step, key: Buffer.concat([last.key, Buffer.alloc(1)]) };
      advance(position, { start: page.start, end: page.end, from });
    }
    return encodePosition(position, this.#deps.clusterId);
  }

  get isStale(): boolean {
    return this.#deps.retries.isStale;
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchEvent> {
    return {
      next: () => this.#events.next(),
      // Close first, because a generator's `return` waits for a pending `next`.
      return: () => {
        this.close();
        return this.#events.return();
      },
    };
  }

  close(): void {
    this.#end("closed");
  }

  #end(ending: RheaError | "closed"): void {
    this.#ending ??= ending;
    this.#queue.length = 0;
    this.#deps.plan.signal?.removeEventListener("abort", this.#onAbort);
    this.#deps.requests.close();
    this.#wake?.();
  }

  async *#deliver(): AsyncGenerator<WatchEvent, void, undefined> {
    try {
      while (this.#ending === undefined) {
        const next = this.#queue.shift();
        if (next === undefined) await new Promise<void>((resolve) => (this.#wake = resolve));
        else if (next === "progress") this.#deps.plan.onProgress?.(this.position);
        else if (next instanceof RheaError) throw next;
        else if (next.oldest !== undefined) this.#end(await this.#compacted(next, next.oldest));
        else yield* this.#deliverPage(next);
      }
      if (this.#ending !== "closed") throw this.#ending;
    } finally {
      this.close();
    }
  }

  #compacted({ start, end }: Page, from: ChangeMark): Promise<CompactedError> {
    return compactedAt(this.#deps.ctx, this.#deps.requests, this.#position, { start, end, from });
  }

  *#deliverPage(page: Page): Generator<WatchEvent, void, undefined> {
    const { start, end } = page;
    const delivering: { page: Page; last: KeyChange | undefined } = (this.#delivering = { page, last: undefined });
    void this.#follow({ start, end, from: page.next });
    for (const change of page.changes) {
      if (this.#ending !== undefined) return;
      delivering.last = change;
      if (isEvent(change)) yield eventOf(change, this.#deps.clusterId);
    }
    this.#delivering = undefined;
    advance(this.#position, { start, end, from: page.next });
  }

  /** Gets the next page of a range, however long that takes. */
  async #follow(request: PageRequest): Promise<void> {
    const { retries, requests, plan } = this.#deps;
    const maxBytes = pageBytesFor(this.#regions);
    const isWanted = (): boolean => this.#ending === undefined && this.#pending.get(request.end) === request;
    this.#pending.set(request.end, request);
    try {
      const attempt = (isRetry: boolean) => requests.poll(request, isRetry ? 0 : plan.progressMs, maxBytes);
      const response = await retries.run({ key: request.start, isWanted, attempt });
      if (!isWanted()) return;
      this.#pending.delete(request.end);
      if ("changes" in response) this.#take(response);
      else this.#divide(response);
    } catch (thrown) {
      if (isWanted()) this.#enqueue(RheaError.from(thrown));
    }
  }

  #divide(halves: readonly PageRequest[]): void {
    this.#regions += halves.length - 1;
    for (const half of halves) {
      this.#confirmed.delete(half.start);
      void this.#follow(half);
    }
  }

  #take(page: Page): void {
    const { start, end, next: from } = page;
    // The position must not advance past undelivered events.
    const isIdle = this.#queue.length === 0 && this.#delivering === undefined;
    if (page.changes.length > 0 || page.oldest !== undefined || !isIdle) this.#enqueue(page);
    else if (this.#ending === undefined) {
      advance(this.#position, { start, end, from });
      if (this.#joinsLeft({ start, end, from })) return;
      void this.#follow({ start, end, from });
    }
    if (!page.more && this.#deps.plan.onProgress !== undefined) this.#confirm(start);
  }

  /**
   * After a region merge, joins two ranges that are at the same mark. Otherwise the watch would keep polling once for
   * every former region.
   */
  #joinsLeft({ start, end, from }: Part): boolean {
    const left = start === "" ? undefined : this.#pending.get(start);
    if (left === undefined || !isSameMark(left.from, from)) return false;
    const route = this.#deps.ctx.router.get(left.start);
    if (route === undefined || !coversRange(route, left.start, end)) return false;
    const both = { start: left.start, end, from };
    this.#pending.delete(start);
    this.#confirmed.delete(start);
    this.#confirmed.delete(left.start);
    this.#regions--;
    coalesce(this.#position, both);
    void this.#follow(both);
    return true;
  }

  #confirm(start: string): void {
    const nowMs = this.#deps.ctx.clock.monotonicMs();
    // Half, because an idle region responds once per period, and may be slightly early.
    const isDue = nowMs - this.#progressAtMs >= this.#deps.plan.progressMs / 2;
    if (this.#confirmed.add(start).size < this.#regions || !isDue) return;
    this.#confirmed.clear();
    this.#progressAtMs = nowMs;
    this.#enqueue("progress");
  }

  #enqueue(item: Page | "progress" | RheaError): void {
    if (this.#ending !== undefined) return;
    this.#queue.push(item);
    this.#wake?.();
  }
}
