/**
 * Suspected orphan peers: a store claims to have them, but their region does not list them. A later region report
 * decides whether they are destroyed.
 */

/** Candidates beyond this limit are dropped until the store's next full heartbeat. */
const MAX_CANDIDATES = 100_000;

/**
 * Only a region report that arrives this much later decides a candidate. Streams of different stores are not ordered,
 * so a report sent before the peer was added would otherwise get a new peer destroyed.
 */
const GRACE_MS = 5000;

interface Candidate {
  readonly storeId: number;
  readonly peerId: number;
  /** Monotonic ms. */
  readonly atMs: number;
}

export class OrphanPeerTracker {
  readonly #byRegion = new Map<number, Map<number, Candidate>>();
  #size = 0;

  /** Records that `storeId` has `peerId`. Repeated calls keep the first time. */
  add(regionId: number, storeId: number, peerId: number, nowMs: number): void {
    if (this.#size >= MAX_CANDIDATES) return;
    const candidates = this.#byRegion.getOrInsert(regionId, new Map<number, Candidate>());
    if (candidates.has(peerId)) return;
    this.#size++;
    candidates.set(peerId, { storeId, peerId, atMs: nowMs });
  }

  /** Removes and returns the region's candidates whose grace period has expired. */
  take(regionId: number, nowMs: number): readonly { readonly storeId: number; readonly peerId: number }[] {
    const candidates = this.#byRegion.get(regionId);
    if (candidates === undefined) return [];
    const due = [...candidates.values()].filter(({ atMs }) => nowMs - atMs >= GRACE_MS);
    for (const { peerId } of due) candidates.delete(peerId);
    if (candidates.size === 0) this.#byRegion.delete(regionId);
    this.#size -= due.length;
    return due;
  }
}
