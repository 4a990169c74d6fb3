import { RheaError } from "@rhea/common";

/** A refresh may be this late before the value counts as stale. */
const GRACE_MS = 3_500;
const RETRY_MS = 1_000;

/**
 * The last result of a remote call. It has no timer: requests refresh it, so all pages share one call and no page means
 * no calls.
 */
export class Cached<T> {
  /** Retained when a later load fails. */
  value: T | undefined;
  /** Set if the latest load failed. */
  error: RheaError | undefined;
  readonly #load: () => Promise<T>;
  readonly #now: () => number;
  #intervalMs = 0;
  #loadedAtMs = -Infinity;
  #settledAtMs = -Infinity;
  #loading: Promise<void> | undefined;

  /**
   * The default clock is the wall clock, because the monotonic one stops while a laptop sleeps. It can step backwards,
   * so ages are absolute differences.
   */
  constructor(load: () => Promise<T>, now = Date.now) {
    this.#load = load;
    this.#now = now;
  }

  get ageMs(): number {
    return Math.abs(this.#now() - this.#loadedAtMs);
  }

  get isFresh(): boolean {
    return this.error === undefined && this.ageMs <= this.#intervalMs + GRACE_MS;
  }

  /**
   * Reloads the value if it is older than `intervalMs`, or `RETRY_MS` after a failed load. Resolves when no load is
   * running, and never rejects.
   */
  async refresh(intervalMs: number): Promise<void> {
    this.#intervalMs = intervalMs;
    const isDue = Math.abs(this.#now() - this.#settledAtMs) >= (this.error === undefined ? intervalMs : RETRY_MS);
    if (isDue) this.#loading ??= this.#reload().finally(() => (this.#loading = undefined));
    await this.#loading;
  }

  async #reload(): Promise<void> {
    try {
      this.value = await this.#load();
      this.error = undefined;
      this.#loadedAtMs = this.#now();
    } catch (thrown) {
      this.error = RheaError.from(thrown);
    }
    this.#settledAtMs = this.#now();
  }
}

/** Waits for refreshes, but at most a second, so that an unreachable server delays no page for longer. */
export async function waitBriefly(refreshes: readonly Promise<void>[]): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  await Promise.race([Promise.all(refreshes), new Promise((resolve) => (timer = setTimeout(resolve, 1_000)))]);
  clearTimeout(timer);
}
