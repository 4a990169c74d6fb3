import { InvariantError, type RheaError } from "@rhea/common";
import type { InstalledSnapshot } from "../apply.js";

/** Called without an error once a staged snapshot is durable or turns out to be unnecessary. */
export type StagedDone = (error: RheaError | undefined) => void;

/**
 * Holds the one staged snapshot that a group has stepped into its core, until the core takes or ignores it.
 *
 * A staged snapshot is one whose files were received but not installed. The caller may `put` one only while the slot is
 * not busy, and must follow it with `end`, which answers the sender. The slot owns the files until `take`.
 */
export class StagedSlot {
  readonly #discard: (snapshot: InstalledSnapshot) => void;
  #staged: InstalledSnapshot | undefined;
  #done: StagedDone | undefined;

  /** `discard` removes files that nobody wants. */
  constructor(discard: (snapshot: InstalledSnapshot) => void) {
    this.#discard = discard;
  }

  get isFull(): boolean {
    return this.#staged !== undefined;
  }

  /** Whether the core is processing a snapshot, or its install record is not durable yet. */
  get isBusy(): boolean {
    return this.#done !== undefined;
  }

  put(snapshot: InstalledSnapshot, done: StagedDone): void {
    this.#staged = snapshot;
    this.#done = done;
  }

  /** The core installs the snapshot at `index`. */
  take(index: number): InstalledSnapshot {
    const staged = this.#staged;
    if (staged?.saved.index !== index)
      throw new InvariantError(`a snapshot at ${index} is installed that was not staged`);
    this.#staged = undefined;
    return staged;
  }

  /**
   * Reports the outcome and discards any snapshot that the core has not taken. A snapshot that the core ignores counts
   * as a success.
   */
  end(error: RheaError | undefined): void {
    if (this.#staged !== undefined) this.#discard(this.#staged);
    this.#staged = undefined;
    const done = this.#done;
    this.#done = undefined;
    done?.(error);
  }
}
