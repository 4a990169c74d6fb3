/**
 * Checks raft's safety properties as events happen. One checker serves a whole cluster, across all peers and crashes.
 * Clusters must not share one, because their group IDs overlap.
 */
import { crc32, InvariantError } from "@rhea/common";
import type { Entry } from "@rhea/raft";

interface Committed {
  readonly term: number;
  readonly crc: number;
  readonly peerId: number;
  /** It was committed in this term or an earlier one. */
  readonly byTerm: number;
}

interface GroupState {
  readonly leaders: Map<number, number>;
  /** By index, then term: what the entry is and what stands before it. */
  readonly entries: Map<number, Map<number, { readonly crc: number; readonly previousTerm: number }>>;
  readonly committed: Map<number, Committed>;
  readonly states: Map<number, { readonly hash: number; readonly peerId: number }>;
  newest: number;
}

/**
 * Checks consensus over all peers of all groups. Methods throw InvariantError with group, index and peers of a
 * violation.
 */
export class ConsensusChecker {
  /** How many entries were checked, each on each peer. */
  checked = 0;
  readonly #groups = new Map<number, GroupState>();
  readonly #durable = new Map<string, { term: number; vote: number }>();

  /** Highest index known committed. */
  committed(groupId: number): number {
    return this.#groupOf(groupId).newest;
  }

  /** Whether that peer was seen to lead that term. */
  leads(groupId: number, peerId: number, term: number): boolean {
    return this.#groupOf(groupId).leaders.get(term) === peerId;
  }

  /**
   * Checks election safety and leader completeness. Call it once for each election won. `termAt` returns the term at an
   * index of the new leader's log: 0 beyond its end, or -1 if the term is unknown, as after compaction. Indexes with -1
   * are not checked.
   */
  onLeader(groupId: number, peerId: number, term: number, termAt: (index: number) => number): void {
    const { leaders, committed } = this.#groupOf(groupId);
    const other = leaders.get(term);
    // Even the same peer must not win a term twice: after a restart, it could write other entries under the same
    // indexes and term.
    if (other !== undefined)
      throw new InvariantError(
        `election safety: group ${groupId} term ${term} is led by peer ${other} and again by ${peerId}`,
      );
    leaders.set(term, peerId);
    for (const [index, entry] of committed) {
      // A vote may be late: a leader need not have what a later term committed.
      if (entry.byTerm >= term) continue;
      const found = termAt(index);
      if (found === entry.term || found === -1) continue;
      throw new InvariantError(
        `leader completeness: group ${groupId} peer ${peerId} leads term ${term} with ${found === 0 ? "nothing" : `term ${found}`} at ${index}, committed there is term ${entry.term}`,
      );
    }
  }

  /** Log matching: an index and a term name one entry, and one entry before it, for ever. */
  onAppend(groupId: number, previousTerm: number, entries: readonly Entry[]): void {
    const group = this.#groupOf(groupId);
    let before = previousTerm;
    for (const { index, term, data } of entries) {
      let terms = group.entries.get(index);
      if (terms === undefined) {
        terms = new Map<number, { readonly crc: number; readonly previousTerm: number }>();
        group.entries.set(index, terms);
      }
      const crc = crc32(data);
      const known = terms.get(term);
      if (known === undefined) terms.set(term, { crc, previousTerm: before });
      else if (known.crc !== crc || known.previousTerm !== before)
        throw new InvariantError(`log matching: group ${groupId}: index ${index} term ${term} names two entries`);
      before = term;
    }
  }

  /** Checks that all peers commit the same entry at each index. `byTerm` is the reporting peer's current term. */
  onCommitted(groupId: number, peerId: number, byTerm: number, entries: readonly Entry[]): void {
    const group = this.#groupOf(groupId);
    for (const { index, term, data } of entries) {
      this.checked++;
      const crc = crc32(data);
      const known = group.committed.get(index);
      if (known === undefined) {
        group.committed.set(index, { term, crc, peerId, byTerm });
        group.newest = Math.max(group.newest, index);
      } else if (known.term !== term || known.crc !== crc) {
        throw new InvariantError(
          `committed prefix: group ${groupId} index ${index}: peer ${known.peerId} has term ${known.term}, peer ${peerId} has term ${term}`,
        );
      }
    }
  }

  /** Terms and votes that are durable never regress, also over crashes. */
  onDurable(groupId: number, peerId: number, term: number, vote: number): void {
    const key = `${groupId}/${peerId}`;
    const before = this.#durable.get(key);
    const who = `group ${groupId} peer ${peerId}`;
    if (before !== undefined && term < before.term)
      throw new InvariantError(`${who}: its term fell from ${before.term} to ${term}`);
    if (before?.term === term && before.vote !== 0 && before.vote !== vote)
      throw new InvariantError(`${who}: voted for ${before.vote} and ${vote} in term ${term}`);
    this.#durable.set(key, { term, vote });
  }

  /** State-machine safety: after an index all replicas have one state. */
  onState(groupId: number, peerId: number, index: number, hash: number): void {
    const { states } = this.#groupOf(groupId);
    const known = states.get(index);
    if (known === undefined) states.set(index, { hash, peerId });
    else if (known.hash !== hash)
      throw new InvariantError(
        `state-machine safety: group ${groupId} index ${index}: peers ${known.peerId} and ${peerId} have different states`,
      );
  }

  #groupOf(groupId: number): GroupState {
    let group = this.#groups.get(groupId);
    if (group === undefined) {
      group = { leaders: new Map(), entries: new Map(), committed: new Map(), states: new Map(), newest: 0 };
      this.#groups.set(groupId, group);
    }
    return group;
  }
}
