/**
 * The cluster's feature level, like etcd's cluster version: the highest that all stores and PD members support. It is
 * persisted before it is announced, and never lowered.
 */
import { RheaError, type Logger } from "@rhea/common";

export class FeatureLevel {
  #activeLevel: number;
  /** The level that is being made durable. */
  #raisingTo = 0;
  #raising: Promise<void> = Promise.resolve();
  readonly #save: (level: number) => Promise<void>;
  readonly #onRaised: () => void;
  readonly #logger: Logger;

  /** `persisted`: the level so far. `onRaised`: a higher one is in force. */
  constructor(persisted: number, save: (level: number) => Promise<void>, onRaised: () => void, logger: Logger) {
    this.#activeLevel = persisted;
    this.#save = save;
    this.#onRaised = onRaised;
    this.#logger = logger;
  }

  get activeLevel(): number {
    return this.#activeLevel;
  }

  /** The level that a joining store or member must support, including a raise in progress. */
  get required(): number {
    return Math.max(this.#activeLevel, this.#raisingTo);
  }

  /**
   * Raises the level to the least of `supported` if that is higher; none: nothing. Resolves when the raise in progress
   * has succeeded or failed. It never rejects, because the coordinator's tick does not await it. `supported` must be
   * read in the same synchronous step, or an older store could register before `required` has risen.
   */
  maybeRaise(supported: readonly number[]): Promise<void> {
    const least = Math.min(...supported);
    if (supported.length > 0 && least > this.#activeLevel && this.#raisingTo === 0) this.#raising = this.#raise(least);
    return this.#raising;
  }

  async #raise(least: number): Promise<void> {
    this.#raisingTo = least;
    try {
      await this.#save(least);
      this.#activeLevel = least;
      this.#logger.log("info", "raising the cluster's feature level", { level: least });
      this.#onRaised();
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      this.#logger.log("warn", "the feature level could not be raised, retrying", { code, error: message });
    } finally {
      this.#raisingTo = 0;
    }
  }
}
