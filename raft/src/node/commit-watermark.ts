/** What a follower that keeps up has stored by now, told by what its group had committed a while ago. */
import type { RaftStatus } from "../core/types.js";

/** The pace of a group, as its leader sees it. Until it was watched for as long as followers may be behind, all of them keep up. */
export class CommitWatermark {
  readonly #withinMs: number;
  #due = 0;
  /** What is due once this is old enough. */
  #sample = { commit: 0, atMs: -Infinity };
  /** The commit index while there is something to commit, and since when it is that. */
  #waiting: { readonly commit: number; readonly sinceMs: number } | undefined;

  /** `withinMs`: how far behind a follower may be that keeps up. */
  constructor(withinMs: number) {
    this.#withinMs = withinMs;
  }

  /**
   * Returns the index that followers which keep up have stored. Infinity: nothing was committed for too long although there is something to
   * commit, so nobody does; whoever hung then has to store first what the log had. To be asked again and again while it matters.
   */
  due({ commit, lastIndex }: RaftStatus, nowMs: number): number {
    if (nowMs - this.#sample.atMs >= this.#withinMs) {
      this.#due = Math.max(this.#due, this.#sample.commit);
      this.#sample = { commit, atMs: nowMs };
    }
    if (commit === lastIndex) this.#waiting = undefined;
    else if (this.#waiting?.commit !== commit) this.#waiting = { commit, sinceMs: nowMs };
    else if (nowMs - this.#waiting.sinceMs >= this.#withinMs) {
      this.#due = Math.max(this.#due, lastIndex);
      return Infinity;
    }
    return this.#due;
  }
}
