/** The requests of one watch for pages of changes, each with the sender's retries. */
import { RheaError, fromLatin1 } from "@rhea/common";
import { ReadKind, type ChangeMark, type KeyChange, type KvResult } from "@rhea/proto";
import { readResult, type Kit } from "../calls/call-context.js";
import { coversRange } from "../routing/route.js";
import { Operation } from "../sending/operation.js";
import type { Range } from "./position.js";

/** A leader that has been confirmed within so many ms answers a watch without asking the others again. */
const CONFIRMED_MS = 1_000;

/** A range, and the mark from which its changes are wanted; undefined: now. */
export interface Question extends Range {
  readonly from: ChangeMark | undefined;
}

export interface Terms {
  readonly timeoutMs: number;
  /** 0: the answer comes at once, and is linearizable. */
  readonly waitMs: number;
  readonly maxBytes: number;
}

export interface Page extends Range {
  readonly changes: readonly KeyChange[];
  readonly next: ChangeMark;
  readonly more: boolean;
  /** Present: changes before this mark are gone. */
  readonly oldest: ChangeMark | undefined;
}

/** The range lies in several regions: these are to be asked in its place. */
export type Halves = readonly [Question, Question];

/** A mark stays for long, and must not keep its message in memory. */
const own = (mark: ChangeMark): ChangeMark => ({ ...mark, key: Uint8Array.from(mark.key) });

function decodePage({ start, end }: Range, result: KvResult): Page {
  const page = readResult(result).changes;
  if (!page?.next) throw new RheaError("INTERNAL", "a store answered a watch with something else");
  const { changes, more, next, oldest } = page;
  return { start, end, changes, more, next: own(next), oldest: oldest === null ? undefined : own(oldest) };
}

export class PageRequests {
  readonly #kit: Kit;
  readonly #withPrevious: boolean;
  readonly #outstanding = new Set<Operation>();
  #isClosed = false;

  constructor(kit: Kit, withPrevious: boolean) {
    this.#kit = kit;
    this.#withPrevious = withPrevious;
  }

  /** Rejects as a read does, and with CANCELLED once it is closed. */
  async ask(question: Question, terms: Terms): Promise<Page | Halves> {
    if (this.#isClosed) throw new RheaError("CANCELLED", "watch: cancelled by the caller");
    let operation: Operation | undefined;
    try {
      return await new Promise((resolve, reject) => {
        operation = this.#operationFor(question, terms, resolve, reject);
        this.#outstanding.add(operation);
        this.#kit.sender.submit(operation, terms.timeoutMs, undefined);
      });
    } finally {
      if (operation !== undefined) this.#outstanding.delete(operation);
    }
  }

  #operationFor(
    question: Question,
    { waitMs, maxBytes }: Terms,
    resolve: (answer: Page | Halves) => void,
    reject: (error: RheaError) => void,
  ): Operation {
    const { start, end, from } = question;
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
      isParked: waitMs > 0,
      span: {
        fits: (route) => coversRange(route, start, end),
        divide: ({ route }) => {
          const border = route?.end ?? "";
          resolve([
            { start, end: border, from },
            { start: border, end, from },
          ]);
        },
      },
      decode: (result) => decodePage(question, result),
      resolve,
      reject,
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const operation of this.#outstanding) this.#kit.sender.cancel(operation);
  }
}
