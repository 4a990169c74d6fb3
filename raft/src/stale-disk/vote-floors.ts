/**
 * A copied disk may lack the last entries that it acknowledged, and nobody may know. But whoever counted on them has them. So until its own log has
 * come as far, a copy votes as if it had the longest log of the other voters. Nor does it vote in a term that they have reached: it may have done so before.
 * docs/internals/store-identity.md.
 */
import type { Message } from "../core/types.js";

/** The last entry of a log. */
export interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/** The longest log that was told of each group. */
export class VoteFloors {
  readonly #floors = new Map<number, LogEnd & { readonly storeId: number }>();
  readonly #spentTerms = new Map<number, number>();
  /** Groups whose peer here has ended. Their floors stay, for one that may come again. */
  readonly #ended = new Set<number>();
  readonly #ownEnd: (groupId: number) => LogEnd | undefined;

  /** `ownEnd`: undefined for a group that does not run here; a split may still make it. */
  constructor(ownEnd: (groupId: number) => LogEnd | undefined) {
    this.#ownEnd = ownEnd;
  }

  raise(
    groupId: number,
    storeId: number,
    { term, index, currentTerm }: LogEnd & { readonly currentTerm: number },
  ): void {
    this.#spentTerms.set(groupId, Math.max(currentTerm, this.#spentTerms.get(groupId) ?? 0));
    const floor = this.#floors.get(groupId);
    if (floor === undefined || isBefore(floor, { term, index })) this.#floors.set(groupId, { storeId, term, index });
  }

  /** Whether a message would make this peer help a leader that may lack what the original disk acknowledged. */
  mustDrop(groupId: number, { type, term, index, logTerm, reject }: Message): boolean {
    if ((type === "vote" || type === "voteResp") && !reject && term <= (this.#spentTerms.get(groupId) ?? 0))
      return true;
    const floor = this.#floors.get(groupId);
    if (floor === undefined || !this.#isBehind(groupId, floor)) return false;
    if (type === "vote" || type === "preVote") return isBefore({ term: logTerm, index }, floor);
    if (type === "voteResp" || type === "preVoteResp") return !reject;
    return term < floor.term;
  }

  /** The groups here that have not caught up, each with the store of the longest log. */
  behind(): { readonly groupId: number; readonly stores: readonly number[] }[] {
    return [...this.#floors].flatMap(([groupId, floor]) =>
      this.#isBehind(groupId, floor) ? [{ groupId, stores: [floor.storeId] }] : [],
    );
  }

  /** Whether all floors may be forgotten, those of groups still to come included. A spent term may be once its leader's entry is here: no rival has that. */
  areReached(): boolean {
    for (const [groupId, term] of this.#spentTerms) if ((this.#ownEnd(groupId)?.term ?? term) < term) return false;
    return this.behind().length === 0 && [...this.#floors.keys()].every((groupId) => this.#ended.has(groupId));
  }

  onEnded(groupId: number): void {
    if (this.#floors.has(groupId)) this.#ended.add(groupId);
  }

  clear(): void {
    this.#floors.clear();
    this.#spentTerms.clear();
  }

  #isBehind(groupId: number, floor: LogEnd): boolean {
    const own = this.#ownEnd(groupId);
    if (own === undefined) return false;
    if (isBefore(own, floor)) return true;
    this.#floors.delete(groupId);
    return false;
  }
}

function isBefore(a: LogEnd, b: LogEnd): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}
