/**
 * How many of a tenant's writes may be in raft at once while other tenants are active. Each replica replicates and
 * applies a batch without a pause, so smaller batches shorten the neighbours' waits. The window never falls below what
 * keeps a slow network or disk busy.
 */

/**
 * A raft round has a fixed cost (docs/performance.md#bottlenecks), so smaller batches lose more throughput than the
 * neighbours gain in latency.
 */
const MIN_WRITES = 32;
/** The fraction of a deep queue that may be in raft, since larger batches are cheaper per write. */
const QUEUED_RATIO = 1 / 4;
/** Roughly what one thread can serve. Times the round trip, it is the bandwidth-delay product. */
const WRITES_PER_MS = 5;
/** The part of a round trip that is spent on the CPU, where more writes in flight gain nothing. */
const PROCESSING_MS = 2;
/** The shortest round trip is forgotten at this rate, in case the replicas have moved. */
const DRIFT_MS_PER_MS = 1 / 2_000;

export class WriteWindow {
  /** The shortest recent time from proposal to apply. A minimum leaves out the queueing that the window causes. */
  #roundTripMs = 0;
  #sampledAtMs = -Infinity;

  /** `outstanding`: writes that are queued or in raft. */
  size(outstanding: number, weight: number): number {
    const idleMs = this.#roundTripMs - PROCESSING_MS;
    return weight * Math.max(MIN_WRITES, WRITES_PER_MS * idleMs, QUEUED_RATIO * outstanding);
  }

  onApplied(proposedAtMs: number, nowMs: number): void {
    const driftMs = DRIFT_MS_PER_MS * (nowMs - this.#sampledAtMs);
    this.#roundTripMs = Math.min(this.#roundTripMs + driftMs, nowMs - proposedAtMs);
    this.#sampledAtMs = nowMs;
  }
}
