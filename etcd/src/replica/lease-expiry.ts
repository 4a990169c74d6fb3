/**
 * Expires a keyspace's leases on its leader. Holders cannot renew while there is no leader, so after an outage every
 * lease first gets its full TTL again, as in etcd. The renewals are replicated, and therefore survive the leader
 * transfers that often follow.
 */
import type { Tenant } from "@rhea/common/admission";
import { KeyspaceState as Phase, toBytes } from "@rhea/proto";
import { LeaseRequest } from "@rhea/proto/etcd";
import type { Group } from "../host.js";
import type { Action } from "../state/commands.js";
import type { KeyspaceState, Lease } from "../state/keyspace-state.js";
import { STEP_KEYS, perform, waitFor, type Work } from "../work.js";

/** A new leader expires nothing for this long, which covers an ordinary election. */
const GRACE_MS = 3_000;
/** This long without a known leader counts as an outage. So does a restart or a pause of the store. */
export const OUTAGE_MS = 2_000;
/** After this long, a follower assumes that the leader has renewed the leases, or that the outage was only its own. */
const FOLLOWER_WAIT_MS = 5_000;
/** Expiry waits this long after the last report of delayed renewals. Go's client takes 500 ms to reopen a stream. */
const POSTPONE_MS = 1_500;
/** A lease that is overdue by this much expires even in an overload, so that a dead holder is replaced. */
const MAX_OVERDUE_MS = 5_000;
const MAX_IN_FLIGHT = 256;

interface Dependencies {
  readonly state: KeyspaceState;
  readonly group: Group;
  readonly tenant: Tenant;
}

/** Resolves to whether the command was applied. */
type Propose = (action: Action, request: Uint8Array) => Promise<boolean>;

export class LeaseExpiry {
  readonly #deps: Dependencies;
  readonly #propose: Propose;
  #leading = { term: 0, sinceMs: 0 };
  #sawLeaderAtMs: number;
  /** Set until the leases are renewed. */
  #outageEndedAtMs: number | undefined;
  #postponedUntilMs = -Infinity;
  #isRunning = false;

  constructor(deps: Dependencies, propose: Propose, nowMs: number) {
    this.#deps = deps;
    this.#propose = propose;
    this.#sawLeaderAtMs = deps.group.leaderStoreId === 0 ? -Infinity : nowMs;
  }

  /** Spares overdue leases for a while, because their renewals may be waiting in a store (see renewal-delays.ts). */
  postpone(nowMs: number): void {
    this.#postponedUntilMs = nowMs + POSTPONE_MS;
  }

  tick(nowMs: number): void {
    const { state, group } = this.#deps;
    if (group.leaderStoreId === 0 && !group.isLeader) return;
    if (nowMs - this.#sawLeaderAtMs >= OUTAGE_MS) this.#outageEndedAtMs = nowMs;
    this.#sawLeaderAtMs = nowMs;
    if (!group.isLeader) {
      if (nowMs - (this.#outageEndedAtMs ?? nowMs) >= FOLLOWER_WAIT_MS) this.#outageEndedAtMs = undefined;
      return;
    }
    if (this.#leading.term !== group.term) this.#leading = { term: group.term, sinceMs: nowMs };
    if (this.#isRunning || state.record.state !== Phase.KEYSPACE_SERVING) return;
    const cutoff = group.now() - (nowMs < this.#postponedUntilMs ? MAX_OVERDUE_MS : 0);
    if (this.#outageEndedAtMs !== undefined) this.#run(this.#renewAll());
    else if (cutoff >= state.earliestLeaseEnd && nowMs - this.#leading.sinceMs >= GRACE_MS)
      this.#run(this.#expire(cutoff));
  }

  /** After a failure, the next tick retries. */
  #run(work: Work<void>): void {
    this.#isRunning = true;
    perform(this.#deps.tenant, work, () => (this.#isRunning = false), { queue: "leases" });
  }

  *#renewAll(): Work<void> {
    const outage = this.#outageEndedAtMs;
    // Leases may still be in the unapplied part of the log.
    yield this.#deps.group.readIndex();
    const isRenewed = yield* this.#proposeEach("renewLease", () => true);
    if (isRenewed && this.#outageEndedAtMs === outage) this.#outageEndedAtMs = undefined;
    this.#isRunning = false;
  }

  /** Expires the leases that ended by `cutoff`, in the group's time. */
  *#expire(cutoff: number): Work<void> {
    const { state } = this.#deps;
    // Leases that are granted meanwhile lower it by themselves.
    state.earliestLeaseEnd = Infinity;
    yield* this.#proposeEach("expireLease", ({ endsAt }) => {
      state.earliestLeaseEnd = Math.min(state.earliestLeaseEnd, endsAt);
      return endsAt <= cutoff;
    });
    this.#isRunning = false;
  }

  /** Proposes a command for each selected lease, and returns whether all were applied. */
  *#proposeEach(action: Action, selects: (lease: Lease) => boolean): Work<boolean> {
    const inFlight: Promise<boolean>[] = [];
    let [seen, isApplied] = [0, true];
    const flush = async (): Promise<boolean> => {
      const outcomes = await Promise.all(inFlight.splice(0));
      return (isApplied &&= !outcomes.includes(false));
    };
    for (const lease of this.#deps.state.leases.values()) {
      if (selects(lease)) inFlight.push(this.#propose(action, toBytes(LeaseRequest, { id: lease.id })));
      if (inFlight.length === MAX_IN_FLIGHT) yield flush();
      else if (++seen % STEP_KEYS === 0) yield;
    }
    return yield* waitFor(flush());
  }
}
