/**
 * The last defence against running out of memory. Budgets rely on estimates, so a store also acts on the usage that it
 * measures.
 */
import type { Tenant } from "@rhea/common/admission";
import { CALL_BYTES, KEEP_ALIVE_PATH, type PortMemory } from "./call.js";
import type { Host } from "./host.js";

/**
 * The heap usage at which the largest tenant is chosen, and at which all large ones are. Few collections are left by
 * then.
 */
const USAGE_RATIO = { largest: 0.7, all: 0.85 } as const;
/** A tenant that uses less of the heap limit is never chosen. */
const SMALL_RATIO = 1 / 256;
/** Buffers are outside the heap, whose limit is at most half of the container's memory. */
const WITH_BUFFERS_RATIO = 1.5;
/** V8's limit applies to pages. Their free space is usually reusable, but 128 KiB objects waste half of each page. */
const PAGES_RATIO = 1.15;
/** How long a keyspace's new calls are refused, since the memory of its ended calls takes time to be freed. */
export const SUSPENSION_MS = 5_000;
/** What its connections may buffer meanwhile. The first interval lets clients read why their calls ended. */
const SUSPENDED_PORT = { bytes: 256 << 10, intervalMs: 250 } as const;

/** What a full garbage collection has left. */
export interface LiveMemory {
  readonly heapBytes: number;
  /** The heap including fragmentation. */
  readonly pageBytes: number;
  readonly bufferBytes: number;
}

export class MemoryPressure {
  readonly portMemory = new WeakMap<Tenant, PortMemory>();
  readonly #suspended = new Set<Tenant>();
  readonly #host: Host;

  constructor(host: Host) {
    this.#host = host;
  }

  isSuspended(tenant: Tenant): boolean {
    return this.#suspended.has(tenant);
  }

  /**
   * Whether a call is refused. A suspended keyspace may still renew its leases, unless the renewals use much memory.
   */
  refuses(tenant: Tenant, path: string): boolean {
    if (!this.isSuspended(tenant)) return false;
    return path !== KEEP_ALIVE_PATH || tenant.budgets.leases.usedBytes >= SMALL_RATIO * this.#host.heapLimitBytes;
  }

  /**
   * Suspends keyspaces if memory is short, and returns them: the caller must end their calls. `countCalls` lists every
   * tenant, native users included.
   */
  relieve(live: LiveMemory, countCalls: () => ReadonlyMap<Tenant, number>): Tenant[] {
    const { heapLimitBytes, logger } = this.#host;
    const { heapBytes, pageBytes, bufferBytes } = live;
    const usedBytes = Math.max(heapBytes, pageBytes / PAGES_RATIO, (heapBytes + bufferBytes) / WITH_BUFFERS_RATIO);
    if (usedBytes < USAGE_RATIO.largest * heapLimitBytes) return [];
    const chosen = [...countCalls()]
      .map(([tenant, calls]) => ({ tenant, bytes: this.#reclaimableBytes(tenant, calls) }))
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, usedBytes < USAGE_RATIO.all * heapLimitBytes ? 1 : undefined)
      .filter(({ tenant, bytes }) => tenant.kind === "keyspace" && bytes >= SMALL_RATIO * heapLimitBytes);
    for (const { tenant, bytes } of chosen) {
      logger.log(
        "warn",
        "memory is short, so a keyspace loses its calls here for 5 s: lower its load, or give the stores more memory",
        { keyspace: tenant.name, countedBytes: bytes, ...live, heapLimitBytes },
      );
      if (this.isSuspended(tenant)) this.portMemory.get(tenant)?.shrinkTo(0);
      else this.#suspend(tenant);
    }
    return chosen.map(({ tenant }) => tenant);
  }

  #reclaimableBytes(tenant: Tenant, calls: number): number {
    const callBytes = this.isSuspended(tenant) ? 0 : tenant.memory.usedBytes + CALL_BYTES * (tenant.jobCount + calls);
    return callBytes + (this.portMemory.get(tenant)?.bytes ?? 0);
  }

  #suspend(tenant: Tenant): void {
    const { scheduler } = this.#host;
    const { bytes, intervalMs } = SUSPENDED_PORT;
    this.#suspended.add(tenant);
    scheduler.setTimer(SUSPENSION_MS, () => this.#suspended.delete(tenant));
    for (let ms: number = intervalMs; ms < SUSPENSION_MS; ms += intervalMs)
      scheduler.setTimer(ms, () => this.portMemory.get(tenant)?.shrinkTo(bytes));
  }
}
