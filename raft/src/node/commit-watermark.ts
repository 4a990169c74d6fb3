/**
 * A delayed commit index, by which a leader decides whether a follower keeps up. `StoreConditions` uses it before it
 * withholds entries from a full disk.
 */
import type { RaftStatus } from "../core/types.js";

/** The commit index as of at least `withinMs` ago. It is 0 at first, so all followers count as keeping up. */
export class CommitWatermark {
  readonly #withinMs: number;
  #watermark = 0;
  /** Becomes the watermark once it is `withinMs` old. */
  #sample = { commit: 0, atMs: -Infinity };
  /** While entries are uncommitted: the commit index, and when it last advanced. */
  #waiting: { readonly commit: number; readonly sinceMs: number } | undefined;

  /** `withinMs`: the lag that still counts as keeping up. */
  constructor(withinMs: number) {
    this.#withinMs = withinMs;
  }

  /**
   * Returns the index that a follower must have to count as keeping up. Returns Infinity while commits are stalled;
   * after a stall, followers must first store the whole log as of then. It samples only when called, so call it
   * regularly.
   */
  requiredIndex({ commit, lastIndex }: RaftStatus, nowMs: number): number {
    if (nowMs - this.#sample.atMs >= this.#withinMs) {
      this.#watermark = Math.max(this.#watermark, this.#sample.commit);
      this.#sample = { commit, atMs: nowMs };
    }
    if (commit === lastIndex) this.#waiting = undefined;
    else if (this.#waiting?.commit !== commit) this.#waiting = { commit, sinceMs: nowMs };
    else if (nowMs - this.#waiting.sinceMs >= this.#withinMs) {
      this.#watermark = Math.max(this.#watermark, lastIndex);
      return Infinity;
    }
    return this.#watermark;
  }
}
