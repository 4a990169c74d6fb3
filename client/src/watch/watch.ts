/** A running watch: pages come from the regions in any order, and wait in one line for the caller. */
import { RheaError, sleep, type ErrorCode, type Scheduler } from "@rhea/common";
import { ChangeKind, WATCH_LIMITS, type ChangeMark, type KeyChange } from "@rhea/proto";
import type { Kit } from "../calls/call-context.js";
import { detach } from "../keys.js";
import { coversRange } from "../routing/route.js";
import { LEAST_PAGE_BYTES, askAll } from "./first-pages.js";
import type { Page, PageRequests, Question } from "./page-requests.js";
import { advance, encodePosition, isSameMark, unite, type Part } from "./position.js";
import type { WatchPlan } from "./watch-options.js";

/** What all events have. */
export interface WatchEventBase {
  readonly key: Buffer;
  /** Counts the writes of the key's region: it never falls from one event of a key to the next, and is the same for all keys of one atomic write. */
  readonly revision: number;
  /** With the option `previous`: the value that it replaces; absent if there was none. */
  readonly previous?: Buffer;
  /** With that option, in place of `previous`: the value is not known, because writes that replaced over 16 MiB were applied together. */
  readonly isPreviousOmitted?: true;
}

/** A change of one key. `expire`: its time to live was over. A delete of an absent key is no change, but for the limit at `isPreviousOmitted`. */
export type WatchEvent =
  | (WatchEventBase & { readonly kind: "put"; readonly value: Buffer })
  | (WatchEventBase & { readonly kind: "delete" | "expire"; readonly value?: undefined });

/**
 * Iterate over it once. It goes on through leader changes, splits, merges and outages, and ends when it is closed or the loop is left. The loop throws
 * {@link CompactedError}, PERMISSION_DENIED, CANCELLED (the signal) or SHUTTING_DOWN (the client was closed).
 */
export interface Watch extends AsyncIterable<WatchEvent> {
  /** Pass it as `from` to go on right after the last event that the loop was given; also in another process, and after the watch has ended. */
  readonly position: string;
  /** Ends the loop without an error. Idempotent. */
  close(): void;
}

/** Changes that a watch has not seen are no longer kept. Begin a new watch, and read the keys again. */
export class CompactedError extends RheaError {
  /** The oldest position from which a watch can go on; what lay before it is left out. */
  readonly oldest: string;

  constructor(oldest: string) {
    const why =
      "the stores no longer keep them (changelog.keepMs, changelog.maxBytes), or kept no previous values then";
    super("COMPACTED", `watch: changes after its position are gone: ${why}; watch anew and read the keys again`);
    this.name = "CompactedError";
    this.oldest = oldest;
  }
}

/** The pages of one watch that wait for its caller have about so many bytes; each region's at least one change. */
const BUFFER_BYTES = 8 << 20;
/** A request that ends with one of these is made again. */
const PASSING: ReadonlySet<ErrorCode> = new Set(["DEADLINE_EXCEEDED", "LEADER_NOT_AVAILABLE", "SERVER_BUSY"]);
const PAUSE_MS = 250;

export interface WatchParts {
  readonly kit: Kit;
  readonly scheduler: Scheduler;
  readonly requests: PageRequests;
  readonly plan: WatchPlan;
  readonly clusterId: number;
}

export class RunningWatch implements Watch {
  readonly #parts: WatchParts;
  /** Up to the pages that the caller has been given in full. */
  readonly #position: Part[];
  /** Invariant: a region is asked again only when its last page has left this line. */
  readonly #line: (Page | "progress" | RheaError)[] = [];
  /** The page that is being given, and its last event so far. */
  #giving: { readonly page: Page; last: KeyChange | undefined } | undefined;
  #regions: number;
  /** Questions whose answer is awaited, by the end of their range. */
  readonly #asked = new Map<string, Question>();
  /** Starts of the ranges that have had nothing more to say since the last progress mark. */
  readonly #confirmed = new Set<string>();
  #progressAtMs: number;
  #wake: (() => void) | undefined;
  #ending: RheaError | "closed" | undefined;
  readonly #events = this.#give();
  readonly #onAbort = (): void => {
    this.#end(new RheaError("CANCELLED", "watch: cancelled by the caller", { cause: this.#parts.plan.signal?.reason }));
  };

  /** `first`: the first page of each part of `position`. */
  constructor(parts: WatchParts, position: Part[], first: readonly Page[]) {
    this.#parts = parts;
    this.#position = position;
    this.#regions = first.length;
    this.#progressAtMs = parts.kit.clock.monotonicMs();
    parts.plan.signal?.addEventListener("abort", this.#onAbort, { once: true });
    for (const page of first) this.#take(page);
  }

  get position(): string {
    const position = [...this.#position];
    const { page, last } = this.#giving ?? {};
    if (page !== undefined && last !== undefined) {
      const from = { ...page.next, step: last.step, key: Buffer.concat([last.key, Buffer.alloc(1)]) };
      advance(position, { start: page.start, end: page.end, from });
    }
    return encodePosition(position, this.#parts.clusterId);
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchEvent> {
    return {
      next: () => this.#events.next(),
      // A generator would first wait for the event that it has been asked for.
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
    this.#line.length = 0;
    this.#parts.plan.signal?.removeEventListener("abort", this.#onAbort);
    this.#parts.requests.close();
    this.#wake?.();
  }

  async *#give(): AsyncGenerator<WatchEvent, void, undefined> {
    try {
      while (this.#ending === undefined) {
        const next = this.#line.shift();
        if (next === undefined) await new Promise<void>((resolve) => (this.#wake = resolve));
        else if (next === "progress") this.#parts.plan.onProgress?.(this.position);
        else if (next instanceof RheaError) throw next;
        else if (next.oldest !== undefined) this.#end(await this.#compacted(next, next.oldest));
        else yield* this.#giveAll(next);
      }
      if (this.#ending !== "closed") throw this.#ending;
    } finally {
      this.close();
    }
  }

  /** Other regions may have lost changes too: all are asked, so that the oldest position is one for all. */
  async #compacted({ start, end }: Page, from: ChangeMark): Promise<CompactedError> {
    const { kit, requests, clusterId } = this.#parts;
    const known = [...this.#position];
    advance(known, { start, end, from });
    const { position } = await askAll(kit, requests, known, kit.options.timeoutMs).catch(() => ({ position: known }));
    return new CompactedError(encodePosition(position, clusterId));
  }

  *#giveAll(page: Page): Generator<WatchEvent, void, undefined> {
    const { start, end } = page;
    const giving: { page: Page; last: KeyChange | undefined } = (this.#giving = { page, last: undefined });
    void this.#follow({ start, end, from: page.next });
    for (const change of page.changes) {
      if (this.#ending !== undefined) return;
      giving.last = change;
      yield eventOf(change);
    }
    this.#giving = undefined;
    advance(this.#position, { start, end, from: page.next });
  }

  /** Gets the next page of a range, however long that takes. */
  async #follow(question: Question): Promise<void> {
    const { kit, scheduler, requests, plan } = this.#parts;
    const maxBytes = Math.min(Math.max(BUFFER_BYTES / this.#regions, LEAST_PAGE_BYTES), WATCH_LIMITS.pageBytes);
    const isWanted = (): boolean => this.#ending === undefined && this.#asked.get(question.end) === question;
    this.#asked.set(question.end, question);
    // After a failure it asks linearizably, which tells a position that is wrong from a leader that is behind.
    for (let waitMs = plan.progressMs; isWanted(); waitMs = 0) {
      try {
        const terms = { waitMs, timeoutMs: waitMs + kit.options.timeoutMs, maxBytes: Math.floor(maxBytes) };
        const answer = await requests.ask(question, terms);
        if (!isWanted()) return;
        this.#asked.delete(question.end);
        if ("changes" in answer) this.#take(answer);
        else this.#divide(answer);
        return;
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (!isWanted()) return;
        if (!PASSING.has(error.code)) {
          this.#lineUp(error);
          return;
        }
      }
      await sleep(scheduler, PAUSE_MS);
    }
  }

  #divide(halves: readonly Question[]): void {
    this.#regions += halves.length - 1;
    for (const half of halves) {
      this.#confirmed.delete(half.start);
      void this.#follow(half);
    }
  }

  #take(page: Page): void {
    const { start, end, next: from } = page;
    // It must not pass events of its keys that the caller has not been given.
    const isIdle = this.#line.length === 0 && this.#giving === undefined;
    if (page.changes.length > 0 || page.oldest !== undefined || !isIdle) this.#lineUp(page);
    else if (this.#ending === undefined) {
      advance(this.#position, { start, end, from });
      if (this.#joinsLeft({ start, end, from })) return;
      void this.#follow({ start, end, from });
    }
    if (!page.more && this.#parts.plan.onProgress !== undefined) this.#confirm(start);
  }

  /** After a merge, two ranges of one region that are at the same mark go on as one: else a watch would keep a request open for every region that ever was. */
  #joinsLeft({ start, end, from }: Part): boolean {
    const left = start === "" ? undefined : this.#asked.get(start);
    if (left === undefined || !isSameMark(left.from, from)) return false;
    const route = this.#parts.kit.router.get(left.start);
    if (route === undefined || !coversRange(route, left.start, end)) return false;
    const both = { start: left.start, end, from };
    this.#asked.delete(start);
    this.#confirmed.delete(start);
    this.#confirmed.delete(left.start);
    this.#regions--;
    unite(this.#position, both);
    void this.#follow(both);
    return true;
  }

  #confirm(start: string): void {
    const nowMs = this.#parts.kit.clock.monotonicMs();
    // Half: a quiet region answers once in each period, and may do so a moment too early.
    const isDue = nowMs - this.#progressAtMs >= this.#parts.plan.progressMs / 2;
    if (this.#confirmed.add(start).size < this.#regions || !isDue) return;
    this.#confirmed.clear();
    this.#progressAtMs = nowMs;
    this.#lineUp("progress");
  }

  #lineUp(item: Page | "progress" | RheaError): void {
    if (this.#ending !== undefined) return;
    this.#line.push(item);
    this.#wake?.();
  }
}

function eventOf({ kind, step, key, value, previous, previousOmitted }: KeyChange): WatchEvent {
  const base: WatchEventBase = {
    key: detach(key),
    revision: Math.ceil(step / 2),
    ...(previous !== null && { previous: detach(previous) }),
    ...(previousOmitted && { isPreviousOmitted: true }),
  };
  if (kind === ChangeKind.CHANGE_PUT) return { kind: "put", ...base, value: detach(value) };
  return { kind: kind === ChangeKind.CHANGE_EXPIRE ? "expire" : "delete", ...base };
}
