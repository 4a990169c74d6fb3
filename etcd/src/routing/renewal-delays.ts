/**
 * Finds the keyspaces whose lease renewals this store may be holding up, and tells their leaders to postpone expiry.
 * A renewal that is still in a socket is invisible, so a delay in reading connections counts too.
 */
import type { Tenant } from "@rhea/common/admission";
import type { RoutingContext } from "./routed-call.js";

/** A delay below this endangers no lease: the shortest TTL is 2 s, and clients renew after a third of it. */
const DELAYED_MS = 500;

/** The observations of one tick. */
export class RenewalDelays {
  readonly #stallMs: number;
  readonly #keyspaces = new Set<string>();

  /** `stallMs`: how late the tick is. */
  constructor(stallMs: number) {
    this.#stallMs = stallMs;
  }

  get isEmpty(): boolean {
    return this.#keyspaces.size === 0;
  }

  /** For a renewal that has no response yet, wherever it waits. */
  checkRenewal(keyspace: string, ageMs: number): void {
    if (ageMs >= DELAYED_MS) this.#keyspaces.add(keyspace);
  }

  /** For a keyspace that may receive renewals at this store. Memory pressure can close its connections. */
  checkTenant(tenant: Tenant, isShortOfMemory: boolean): void {
    if (isShortOfMemory || Math.max(this.#stallMs, tenant.networkDelayMs()) >= DELAYED_MS)
      this.#keyspaces.add(tenant.name);
  }

  report(routing: RoutingContext): void {
    const byLeader = new Map<number, string[]>();
    for (const keyspace of this.#keyspaces) {
      const replica = routing.replicaOf(keyspace);
      const leader = (replica?.leaderStoreId ?? 0) || routing.locator.hint(keyspace);
      if (leader === routing.host.storeId) replica?.onRenewalsDelayed();
      else if (byLeader.has(leader)) byLeader.get(leader)?.push(keyspace);
      else byLeader.set(leader, [keyspace]);
    }
    for (const [storeId, keyspaces] of byLeader) routing.links.to(storeId)?.reportDelayedRenewals(keyspaces);
  }
}
