/** Collects the corruption found by an offline check, with helpers that record a read error and continue. */
import { RheaError } from "@rhea/common";
import { inSlices, type KvEngine, type KvEntry, type KvRange } from "../kv/engine.js";

/** This many keys of a finding are named. */
const NAMED_KEYS = 3;
const SLICE_ROWS = 1_024;

/** What is damaged, which determines the repair. */
export type Subject =
  /** The store cannot start, or none of its data can be trusted. */
  | { readonly kind: "store" }
  | { readonly kind: "region"; readonly id: number }
  /** Data of a former replica; `id` is what `rheactl kept` calls them. */
  | { readonly kind: "kept"; readonly id: number }
  /** Rows that nobody reads: a record or a key may have been damaged. */
  | { readonly kind: "stray" };

/** One kind of damage in one place. */
export interface Finding {
  readonly subject: Subject;
  readonly what: string;
  /** The number of occurrences. */
  count: number;
  /** The first few of users' keys, Latin-1. */
  readonly keys: string[];
}

/** Collects damage; a million bad rows of one region are one finding. */
export class Findings {
  readonly #byText = new Map<string, Finding>();

  add(subject: Subject, what: string, key?: string): void {
    const text = JSON.stringify([subject, what]);
    const finding = this.#byText.getOrInsertComputed(text, () => ({ subject, what, count: 0, keys: [] }));
    finding.count++;
    if (key !== undefined && finding.keys.length < NAMED_KEYS) finding.keys.push(key);
  }

  /** Returns the result of `read`. If it throws, records a finding about `what` and returns undefined. */
  async attempt<T>(subject: Subject, what: string, read: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await read();
    } catch (error) {
      this.add(subject, `${what} cannot be read (${reasonOf(error)})`);
      return undefined;
    }
  }

  /** Visits the rows of a range. Where the engine cannot continue, the rest of the range is a finding. */
  async scan(subject: Subject, kv: KvEngine, range: KvRange, visit: (row: KvEntry) => void | Promise<void>) {
    await this.attempt(subject, "a file of the engine", async () => {
      for await (const rows of inSlices(kv.iterate(range), SLICE_ROWS)) {
        for (const row of rows) {
          const visiting = visit(row);
          if (visiting !== undefined) await visiting;
        }
      }
    });
  }

  list(): Finding[] {
    return [...this.#byText.values()];
  }
}

/** An error's message without the advice to replace the store, because a finding gives its own. */
export function reasonOf(error: unknown): string {
  const { message, details } = RheaError.from(error);
  return details.storeLoss ?? message;
}
