/** The requests of one watch for pages of changes, each with the sender's retries. */
import { EMPTY_BYTES, RheaError, fromLatin1, coversRange } from "@rhea/common";
import { ReadKind, type ChangeMark, type KeyChange, type KvResult } from "@rhea/proto";
import { readResult, type CallContext } from "../calls/call-context.js";
import type { Range } from "../keys.js";
import { Operation } from "../sending/operation.js";

/** A leader that a quorum has confirmed within this time serves a watch without another ReadIndex. */
const CONFIRMED_MS = 1_000;

/** A key range, and the change-log position (mark) to read from; undefined: now. */
export interface PageRequest extends Range {
  readonly from: ChangeMark | undefined;
}

export interface PollOptions {
  readonly timeoutMs: number;
  /** 0: the answer comes at once, and is linearizable. */
  readonly waitMs: number;
  readonly maxBytes: number;
}

export interface Page extends Range {
  readonly changes: readonly KeyChange[];
  readonly next: ChangeMark;
  readonly more: boolean;
  /** The changes lead to a state that the range had at one instant. */
  readonly isConsistent: boolean;
  /** Present: changes before this mark are gone. */
  readonly oldest: ChangeMark | undefined;
}

/** The range spans several regions, and must be requested as these two. */
export type Halves = readonly [PageRequest, PageRequest];

/** The latest mark that passes none of the changes of a page, which was read from `from`. */
export function markBeforeChanges(from: ChangeMark, { changes: [first], next }: Page): ChangeMark {
  if (first === undefined) return next;
  return first.step > from.step ? { ...next, step: first.step, key: EMPTY_BYTES } : from;
}

/** Copies a mark, which is long-lived and must not pin its message's buffer. */
const copyMark = (mark: ChangeMark): ChangeMark => ({ ...mark, key: Uint8Array.from(mark.key) });

function decodePage({ start, end }: Range, result: KvResult): Page {
  const page = readResult(result).changes;
  if (!page?.next) throw new RheaError("INTERNAL", "a store answered a watch with something else");
  const { changes, more, next, oldest, consistent: isConsistent } = page;
  return {
    start,
    end,
    changes,
    more,
    isConsistent,
    next: copyMark(next),
    oldest: oldest === null ? undefined : copyMark(oldest),
  };
}

export class PageRequests {
  readonly #ctx: CallContext;
  readonly #withPrevious: boolean;
  readonly #outstanding = new Set<Operation>();
  #isClosed = false;

  constructor(ctx: CallContext, withPrevious: boolean) {
    this.#ctx = ctx;
    this.#withPrevious = withPrevious;
  }

  /** Rejects as a read does, and with CANCELLED once it is closed. */
  async fetchPage(request: PageRequest, poll: PollOptions): Promise<Page | Halves> {
    if (this.#isClosed) throw new RheaError("CANCELLED", "watch: cancelled by the caller");
    let operation: Operation | undefined;
    try {
      return await new Promise((resolve, reject) => {
        operation = this.#operationFor(request, poll, resolve, reject);
        this.#outstanding.add(operation);
        this.#ctx.sender.submit(operation, poll.timeoutMs, undefined);
      });
    } finally {
      if (operation !== undefined) this.#outstanding.delete(operation);
    }
  }

  /**
   * Fetches a page within the client's timeout. A retry must pass 0 for `waitMs`, because only a linearizable read
   * distinguishes an invalid position from a stale leader.
   */
  poll(request: PageRequest, waitMs: number, maxBytes: number): Promise<Page | Halves> {
    return this.fetchPage(request, { waitMs, maxBytes, timeoutMs: waitMs + this.#ctx.options.timeoutMs });
  }

  #operationFor(
    request: PageRequest,
    { waitMs, maxBytes }: PollOptions,
    resolve: (response: Page | Halves) => void,
    reject: (error: RheaError) => void,
  ): Operation {
    const { start, end, from } = request;
    return new Operation({
      name: "watch",
      routeKey: start,
      read: {
        kind: ReadKind.READ_CHANGES,
        key: fromLatin1(start),
        endKey: fromLatin1(end),
        maxStalenessMs: waitMs === 0 ? 0 : CONFIRMED_MS,
        changes: { from, withPrevious: this.#withPrevious, waitMs, maxBytes },
      },
      isLongPoll: waitMs > 0,
      span: {
        fits: (route) => coversRange(route, start, end),
        divide: ({ route }) => {
          const boundary = route?.end ?? "";
          resolve([
            { start, end: boundary, from },
            { start: boundary, end, from },
          ]);
        },
      },
      decode: (result) => decodePage(request, result),
      resolve,
      reject,
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const operation of this.#outstanding) this.#ctx.sender.cancel(operation);
  }
}
