/**
 * The memoization cache of the linearizability search, with bitsets of the operations taken so far. An open operation
 * has an unknown outcome.
 */
export interface Visited {
  /** Takes a completed operation, or gives it back. */
  flipCompleted(index: number): void;
  /** Takes an open operation, or gives it back. */
  flipOpen(index: number): void;
  /**
   * Records the current search state: the operations taken, and the model's `state`. Returns false if a visited one
   * subsumes it: the same completed operations and model state, and a subset of the open operations.
   */
  remember(state: string | number): boolean;
}

interface SearchState {
  readonly state: string | number;
  /**
   * The first word of the completed set that is not all ones, and the words from there to the last that is not zero.
   */
  readonly from: number;
  readonly completed: Int32Array;
  readonly open: Int32Array;
}

/**
 * Creates an empty cache. Search states share a long prefix of taken operations, so only the bitset words around the
 * frontier are stored. Entries with equal hashes are compared in full, so a collision cannot hide a linearization.
 */
export function createVisited(completedCount: number, openCount: number): Visited {
  const completed = new Int32Array((completedCount >>> 5) + 1);
  const open = new Int32Array(Math.ceil(openCount / 32));
  const seen = new Map<number, SearchState[]>();
  // The XOR of the hashes of the completed operations taken. It omits the open ones, so that a search state shares its
  // bucket with all that could subsume it.
  let hash = 0;

  return {
    flipCompleted(index) {
      flip(completed, index);
      hash ^= scramble(index + 1);
    },
    flipOpen: (index) => flip(open, index),
    remember(state) {
      let from = 0;
      while (completed[from] === -1) from++;
      let to = completed.length;
      while (to > from && completed[to - 1] === 0) to--;
      const bucket = seen.get(hash);
      const subsumes = (other: SearchState): boolean =>
        other.state === state &&
        other.from === from &&
        other.completed.length === to - from &&
        other.completed.every((word, at) => word === completed[from + at]) &&
        other.open.every((word, at) => (word & ~(open[at] ?? 0)) === 0);
      if (bucket?.some(subsumes)) return false;
      const searchState = { state, from, completed: completed.slice(from, to), open: open.slice() };
      if (bucket === undefined) seen.set(hash, [searchState]);
      else bucket.push(searchState);
      return true;
    },
  };
}

function flip(words: Int32Array, index: number): void {
  const word = index >>> 5;
  words[word] = (words[word] ?? 0) ^ (1 << (index & 31));
}

/** Mixes a number into 32 well spread bits (the finaliser of MurmurHash3). */
function scramble(value: number): number {
  let mixed = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
