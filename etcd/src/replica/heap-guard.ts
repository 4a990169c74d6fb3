/**
 * Keeps the in-memory key indexes of a store's replicas within its heap. Writes are checked before they are proposed,
 * never at apply, because heap sizes differ and apply must be deterministic.
 */
import { RheaError } from "@rhea/common";
import type { Group, Host } from "../host.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import type { Work } from "../work.js";

/** The indexes' share of the heap limit. Calls have a separate share (`admission.memory`). */
const HEAP_RATIO = 1 / 3;
/** An index may use this fraction of what the others leave, so the largest stops growing first. */
const FREE_SPACE_RATIO = 0.8;
/**
 * A follower never limits an index below this share of its heap, or one full store would block every keyspace that it
 * hosts.
 */
const SMALL_RATIO = HEAP_RATIO / 32;
/** A guaranteed share, divided equally among the store's replicas. */
const GUARANTEED_RATIO = HEAP_RATIO / 16;
/**
 * Above this share, a replica is stopped. Leaders cannot prevent every overflow: a store may have been down, gained a
 * replica or lost memory.
 */
const OVERFLOW_RATIO = 1 / 2;
/**
 * Growth per tick above which a follower counts as catching up, since a leader lets no large index grow on a full
 * store.
 */
const BURST_BYTES = 256 << 10;
/** The fraction of its limit at which an index causes a warning. */
const WARN_RATIO = 0.9;
const WARN_EVERY_MS = 60_000;

interface Indexed {
  readonly name: string;
  readonly state: KeyspaceState;
  readonly group: Group;
  readonly health: { readonly hasCaughtUp: boolean };
  readonly followerCapacity: { readonly limitBytes: number };
}

export class HeapGuard {
  /** Counts since the start, by the metric's label. */
  readonly actions = { refused_write: 0, shed_calls: 0, stopped_replica: 0 };
  /** The largest index as a fraction of its limit, at the last tick. */
  usageRatio = 0;
  readonly #host: Host;
  /**
   * Total size of all indexes. Invariant: the sum of `#counted` over the replicas of the last tick and those that came
   * since.
   */
  #bytes = 0;
  readonly #counted = new WeakMap<KeyspaceState, number>();
  /** Each index at the last tick. */
  readonly #ticked = new WeakMap<KeyspaceState, number>();
  /** Bytes reserved for admitted writes that are not applied yet. */
  readonly #reserved = new WeakMap<KeyspaceState, number>();
  #replicaCount = 0;
  #warnedMs = -Infinity;

  constructor(host: Host) {
    this.#host = host;
  }

  get indexBytes(): number {
    return this.#bytes;
  }

  get indexLimitBytes(): number {
    return HEAP_RATIO * this.#host.heapLimitBytes;
  }

  mayGrow({ state, followerCapacity }: Indexed, bytes = 0): boolean {
    return this.#count(state) + bytes < Math.min(this.#limitOf(state), followerCapacity.limitBytes);
  }

  /** The limit that this store reports to a remote leader. */
  limitAsFollower(state: KeyspaceState): number {
    const bytes = Math.max(this.#limitOf(state), SMALL_RATIO * this.#host.heapLimitBytes);
    return Math.min(Math.floor(bytes), Number.MAX_SAFE_INTEGER);
  }

  reservedFor(state: KeyspaceState): number {
    return this.#reserved.get(state) ?? 0;
  }

  /** Reserves index memory until a write has ended. */
  *withReservation<T>(state: KeyspaceState, bytes: number, write: Work<T>): Work<T> {
    this.#reserved.set(state, this.reservedFor(state) + bytes);
    try {
      return yield* write;
    } finally {
      this.#reserved.set(state, this.reservedFor(state) - bytes);
    }
  }

  tick(nowMs: number, replicas: Iterable<Indexed>): void {
    let largest: Indexed | undefined, largestBehind: Indexed | undefined;
    this.#bytes = this.#replicaCount = 0;
    for (const replica of replicas) {
      this.#replicaCount++;
      const grownBytes = replica.state.heapBytes - (this.#ticked.get(replica.state) ?? 0);
      this.#ticked.set(replica.state, replica.state.heapBytes);
      const catchesUp = !replica.health.hasCaughtUp || (!replica.group.isLeader && grownBytes > BURST_BYTES);
      this.#counted.set(replica.state, 0);
      this.#count(replica.state);
      if (replica.state.heapBytes > (largest?.state.heapBytes ?? 0)) largest = replica;
      if (catchesUp && replica.state.heapBytes > (largestBehind?.state.heapBytes ?? 0)) largestBehind = replica;
    }
    if (largestBehind !== undefined) this.#stopIfTooLarge(largestBehind);
    this.usageRatio = largest === undefined ? 0 : largest.state.heapBytes / this.#limitOf(largest.state);
    if (largest === undefined || nowMs - this.#warnedMs < WARN_EVERY_MS) return;
    if (this.usageRatio < WARN_RATIO) return;
    this.#warnedMs = nowMs;
    const { logger, heapLimitBytes } = this.#host;
    logger.log(
      "warn",
      "keyspaces' indexes are filling their part of the heap, and then the largest take no puts: delete keys and compact, or give all stores more memory and a larger --max-old-space-size in NODE_OPTIONS",
      { largest: largest.name, largestBytes: largest.state.heapBytes, allBytes: this.#bytes, heapLimitBytes },
    );
  }

  /**
   * Prevents running out of memory. Only a replica that is catching up is stopped, because two stores could otherwise
   * break a working quorum.
   */
  #stopIfTooLarge({ name, state, group }: Indexed): void {
    const { heapLimitBytes, storeId } = this.#host;
    if (this.#bytes <= OVERFLOW_RATIO * heapLimitBytes || state.heapBytes <= SMALL_RATIO * heapLimitBytes) return;
    const why = `the indexes on this store take ${this.#bytes} bytes, over half of its heap of ${heapLimitBytes}`;
    this.actions.stopped_replica++;
    group.fail(
      new RheaError(
        "SERVER_BUSY",
        `keyspace ${name}: its replica has stopped, since ${why}: restart the store with more memory; or, if the keyspace has a quorum, delete keys, put one, compact --physical, and run rheactl remove-peer ${group.regionId} ${storeId}`,
      ),
    );
  }

  #limitOf(state: KeyspaceState): number {
    const own = this.#count(state);
    const { heapLimitBytes } = this.#host;
    const guaranteed = (GUARANTEED_RATIO * heapLimitBytes) / Math.max(2, this.#replicaCount);
    return Math.max(guaranteed, FREE_SPACE_RATIO * (HEAP_RATIO * heapLimitBytes - (this.#bytes - own)));
  }

  #count(state: KeyspaceState): number {
    const bytes = state.heapBytes + this.reservedFor(state);
    this.#bytes += bytes - (this.#counted.get(state) ?? 0);
    this.#counted.set(state, bytes);
    return bytes;
  }
}
