/**
 * The prepares of one attempt, region after region. A region prepares its own part of a checked range and says where it
 * ends, so a stale route cannot leave a gap.
 *
 * A prepare locks keys with intents. All attempts prepare in key order, so they cannot deadlock. After a failure, the
 * caller must abort the intents taken so far, including those on `continuationKeys`.
 */
import { EMPTY_BYTES, isInRange, toLatin1 } from "@rhea/common";
import { RangeDigest, TRANSACTION_LIMITS, TxnFailure, TxnResult, isRangeCheck } from "@rhea/proto";
import type { CommandResult, KeyValue, TxnStepInit, TxnValue } from "@rhea/proto";
import { inKeyOrder } from "../region/commands/decision.js";

/** Prepares entries in key order, and yields each region's result. */
type Send = (entries: readonly KeyValue[]) => AsyncIterable<CommandResult>;

export class Preparation {
  /** Where ranges continue in further regions (Latin-1). These keys have intents too. */
  readonly continuationKeys = new Set<string>();
  readonly #operations: readonly KeyValue[];
  /** In key order. */
  #unprepared: KeyValue[];
  /** A range check and its continuations have one digest. */
  readonly #digests = new Map<KeyValue, RangeDigest>();
  /**
   * One for each prepared operation, in the order of `#operations`, because the commit matches them by position.
   * Continuations have none. A token is the revision that created the operation's intent.
   */
  readonly #tokens: number[] = [];

  /** `operations`: in key order. */
  constructor(operations: readonly KeyValue[]) {
    this.#operations = operations;
    this.#unprepared = [...operations];
    for (const entry of operations) if (isRangeCheck(entry)) this.#digests.set(entry, new RangeDigest());
  }

  /**
   * Returns the commit step's input. A failed check is committed too: the session table must give all retries one
   * result.
   */
  async run(send: Send): Promise<TxnStepInit> {
    const digests = [...this.#digests.values()];
    const values: TxnValue[] = [];
    let [bytes, historyMs] = [0, 0];
    while (this.#unprepared.length > 0) {
      for await (const result of send([...this.#unprepared])) {
        const part = TxnResult.decode(result.value ?? EMPTY_BYTES);
        if (!result.applied) {
          const failed = part.failedEntry === null ? undefined : this.#unprepared[part.failedEntry];
          return { failure: TxnFailure.TXN_CHECK_FAILED, failedEntry: failed && this.#operations.indexOf(failed) };
        }
        historyMs = Math.max(historyMs, part.historyMs);
        values.push(...part.values);
        for (const { value } of part.values) bytes += value?.length ?? 0;
        if (bytes > TRANSACTION_LIMITS.resultBytes) return { failure: TxnFailure.TXN_RESULT_TOO_LARGE };
        const continuations = this.#advance(part);
        if (continuations.length === 0) continue;
        this.#unprepared = inKeyOrder([...continuations, ...this.#unprepared]);
        break;
      }
    }
    return { tokens: this.#tokens, values, historyMs, ranges: digests.map((digest) => digest.summary()) };
  }

  /** Takes one region's result, and returns what is left of its range checks. */
  #advance({ tokens, ranges, endKey }: TxnResult): KeyValue[] {
    const prepared = this.#unprepared.splice(0, tokens.length);
    for (const [at, token] of tokens.entries())
      if (prepared[at] === this.#operations[this.#tokens.length]) this.#tokens.push(token);
    return prepared.filter(isRangeCheck).flatMap((check, at) => {
      const digest = this.#digests.get(check)?.include(ranges[at]);
      const next = toLatin1(endKey);
      if (digest === undefined || !isInRange(next, toLatin1(check.key), toLatin1(check.value))) return [];
      const continuation = { ...check, key: endKey };
      this.#digests.set(continuation, digest);
      this.continuationKeys.add(next);
      return continuation;
    });
  }
}
