/**
 * The previous values that one entry overwrites in a watched region, like etcd's prev_kv. They are read before any
 * write, so apply cannot fail halfway.
 */
import { prefixedLatin1 } from "@rhea/common";
import type { Command } from "@rhea/proto";
import type { StoreEnvironment } from "../../base/api.js";
import { eachInSlices } from "../../base/time-slices.js";
import { DATA } from "../../format/keys.js";
import { decodeEnvelope } from "../../format/value-envelope.js";
import type { KvEngine, KvEntry } from "../../kv/engine.js";
import { ruleOf } from "../commands/table.js";
import { localEntries } from "../transactions/operations.js";

/**
 * An entry reads no further row for its watchers after this many bytes: a thousand small deletes could each replace 6
 * MiB.
 */
const MAX_BYTES = 16 << 20;

export class PreviousRows {
  readonly #state: Pick<KvEngine, "get">;
  readonly #needsPuts: boolean;
  readonly #rows = new Map<string, Buffer | undefined>();

  /**
   * `needsPuts`: whether it matters what a put replaces. It always does for a delete, which is no change where there is
   * no value.
   */
  constructor(state: Pick<KvEngine, "get">, needsPuts: boolean) {
    this.#state = state;
    this.#needsPuts = needsPuts;
  }

  /**
   * Reads and remembers a row. The entry's commands are evaluated through this method, so that no row is read twice.
   * The caller verifies the checksum.
   */
  get(key: string): Buffer | undefined {
    if (!this.#rows.has(key)) this.#rows.set(key, this.#state.get(key));
    return this.#rows.get(key);
  }

  /** The rows that the commands write without looking at them, and that watchers need, in key order. */
  replacedKeys(commands: readonly (Command | undefined)[]): string[] {
    const keys: string[] = [];
    for (const command of commands) {
      if (command === undefined) continue;
      const { blindly, keys: where } = ruleOf(command);
      if (blindly === undefined || (blindly === "puts" && !this.#needsPuts)) continue;
      for (const { key } of where === "key" ? [command] : localEntries(command)) keys.push(prefixedLatin1(DATA, key));
    }
    return keys.sort();
  }

  /** Reads those rows, in slices where that takes long. Throws CORRUPTION. */
  readAhead(
    env: Pick<StoreEnvironment, "clock" | "scheduler">,
    keys: readonly string[],
    onPause: (workedMs: number) => void,
  ): Promise<void> | undefined {
    let bytes = 0;
    const read = (key: string): void => {
      if (bytes > MAX_BYTES || this.#rows.has(key)) return;
      const row = this.get(key);
      if (row !== undefined) bytes += decodeEnvelope(key, row).length;
    };
    return keys.length === 0 ? undefined : eachInSlices(env, keys, read, onPause);
  }

  /** Takes a row that a scan has found. Throws CORRUPTION. */
  add({ key, value }: KvEntry): void {
    decodeEnvelope(key, value);
    this.#rows.set(key, value);
  }

  /** Notes a write, and gives the row that it replaces. */
  replace(key: string, row: Buffer | undefined): Buffer | "unread" | undefined {
    const before = this.#rows.has(key) ? this.#rows.get(key) : "unread";
    this.#rows.set(key, row);
    return before;
  }
}
