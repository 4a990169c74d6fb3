/** Leader election over a Lease, with client-go's rules and constants. */
import { RheaError, type Environment, type TimerHandle } from "@rhea/common";
import { RESOURCES, delay, type KubeClient, type Lease, type ObjectKey } from "../kube/index.js";
import { microTime } from "./kube-time.js";

/** Others leave a lease alone for this long after they saw it change. */
const LEASE_DURATION_MS = 15_000;
/**
 * The leader gives up this long after its last renewal. Invariant: 1.2 * RETRY_PERIOD_MS < RENEW_DEADLINE_MS <
 * LEASE_DURATION_MS.
 */
const RENEW_DEADLINE_MS = 10_000;
const RETRY_PERIOD_MS = 2_000;
/** Waits between tries are spread over 1..2.2 periods, as in client-go. */
const JITTER_RATIO = 1.2;

export interface LeaderElectionOptions extends Pick<Environment, "clock" | "scheduler" | "rng" | "logger"> {
  readonly client: Pick<KubeClient, "find" | "create" | "replace">;
  /** Where the Lease is. */
  readonly namespace: string;
  readonly name: string;
  /** Names this process; never the same for two processes, also over restarts: pod name and a random part. */
  readonly identity: string;
  /** Called when this process starts to lead. Must not throw. */
  readonly onStartedLeading: () => void;
  /**
   * Called when leadership ends. `close()` releases the lease only after this resolves, so that leaders never overlap.
   */
  readonly onStoppedLeading: () => Promise<void> | void;
  readonly metrics?: { leads(name: string, isLeader: boolean): void } | undefined;
}

/**
 * A candidate. It takes over a lease whose record has not changed for its duration on the local monotonic clock, so
 * clock skew does not matter. After losing the lease, it campaigns again.
 */
export class LeaderElection {
  readonly #options: LeaderElectionOptions;
  readonly #key: ObjectKey;
  readonly #lifetime = new AbortController();
  #running: Promise<void> | undefined;
  /** The record last seen, and when it was seen to change. */
  #observed: { readonly lease: Lease; readonly record: string; readonly atMs: number } | undefined;
  #hasSeenLease = false;
  /** Set while leading. */
  #leadership: { renewedAtMs: number; deadline: TimerHandle } | undefined;
  /** The last `onStoppedLeading` call, which must finish before leading again. */
  #stopped: Promise<void> = Promise.resolve();

  constructor(options: LeaderElectionOptions) {
    this.#options = options;
    this.#key = { namespace: options.namespace, name: options.name };
  }

  start(): void {
    this.#running ??= this.#run();
  }

  /**
   * Whether this process may act as the leader: a renewal that was *begun* less than the renew deadline ago succeeded.
   * Goes false by the clock alone, so ask right before each write.
   */
  isLeader(): boolean {
    return (
      this.#leadership !== undefined &&
      this.#options.clock.monotonicMs() < this.#leadership.renewedAtMs + RENEW_DEADLINE_MS
    );
  }

  /** Whether the API server has ever returned the lease. Until then, this process can neither lead nor take over. */
  hasSeenLease(): boolean {
    return this.#hasSeenLease;
  }

  /** Stops leading and releases the lease. */
  async close(): Promise<void> {
    const wasLeading = this.#leadership !== undefined;
    this.#lifetime.abort();
    await this.#running;
    this.#stopLeading("closing");
    await this.#stopped;
    if (wasLeading) await this.#release();
  }

  #observe(lease: Lease): void {
    const record = JSON.stringify(lease.spec ?? {});
    this.#hasSeenLease = true;
    this.#observed = {
      lease,
      record,
      atMs: this.#observed?.record === record ? this.#observed.atMs : this.#options.clock.monotonicMs(),
    };
  }

  #spec(previous: Lease | undefined): NonNullable<Lease["spec"]> {
    const { clock, identity } = this.#options;
    const now = microTime(clock.wallMs());
    const isMine = previous?.spec?.holderIdentity === identity;
    const transitions = previous?.spec?.leaseTransitions ?? 0;
    return {
      holderIdentity: identity,
      leaseDurationSeconds: Math.ceil(LEASE_DURATION_MS / 1000),
      acquireTime: isMine ? (previous.spec.acquireTime ?? now) : now,
      renewTime: now,
      leaseTransitions: previous === undefined || isMine ? transitions : transitions + 1,
    };
  }

  #isHeldByAnother(lease: Lease, sinceMs: number): boolean {
    const holder = lease.spec?.holderIdentity ?? "";
    if (holder === "" || holder === this.#options.identity) return false;
    return this.#options.clock.monotonicMs() < sinceMs + (lease.spec?.leaseDurationSeconds ?? 0) * 1000;
  }

  /** Returns whether this process holds the lease. Throws on an API error or a conflict. */
  async #acquireOrRenew(timeoutMs: number): Promise<boolean> {
    const { client } = this.#options;
    const call = { timeoutMs, signal: this.#lifetime.signal };
    // The leader renews from its cached record, and reads it again only after a failure.
    if (this.#leadership === undefined || this.#observed === undefined) {
      const found = await client.find(RESOURCES.leases, this.#key, call);
      if (found === undefined) {
        this.#observe(
          await client.create(RESOURCES.leases, { metadata: this.#key, spec: this.#spec(undefined) }, call),
        );
        return true;
      }
      this.#observe(found);
    }
    const current = this.#observed;
    if (current === undefined) return false;
    if (this.#isHeldByAnother(current.lease, current.atMs)) return false;
    try {
      this.#observe(
        await client.replace(RESOURCES.leases, { ...current.lease, spec: this.#spec(current.lease) }, call),
      );
    } catch (error) {
      if (this.#leadership !== undefined) this.#observed = undefined;
      throw error;
    }
    return true;
  }

  #startLeading(renewedAtMs: number): void {
    const { logger, identity, metrics } = this.#options;
    this.#leadership = { renewedAtMs, deadline: this.#deadlineTimer(renewedAtMs) };
    logger.log("info", "leader election: leading", { lease: this.#key.name, identity });
    metrics?.leads(this.#options.name, true);
    this.#options.onStartedLeading();
  }

  #deadlineTimer(renewedAtMs: number): TimerHandle {
    const { clock, scheduler } = this.#options;
    const leftMs = Math.max(0, renewedAtMs + RENEW_DEADLINE_MS - clock.monotonicMs());
    return scheduler.setTimer(leftMs, () => this.#stopLeading(`not renewed for ${RENEW_DEADLINE_MS} ms`));
  }

  #stopLeading(why: string): void {
    const { logger, identity, metrics } = this.#options;
    if (this.#leadership === undefined) return;
    this.#leadership.deadline.cancel();
    this.#leadership = undefined;
    logger.log(this.#lifetime.signal.aborted ? "info" : "warn", "leader election: no longer leading", {
      lease: this.#key.name,
      identity,
      why,
    });
    metrics?.leads(this.#options.name, false);
    this.#stopped = Promise.resolve()
      .then(this.#options.onStoppedLeading)
      .catch((thrown: unknown) => {
        logger.log("error", "leader election: onStoppedLeading failed", { error: RheaError.from(thrown).message });
      });
  }

  async #attempt(): Promise<void> {
    const { clock, logger } = this.#options;
    // The renewal counts from the request, since the write may precede the response by any time.
    const startedAt = clock.monotonicMs();
    try {
      // A try that hangs must not use up the whole deadline: there is time for a second one.
      const isMine = await this.#acquireOrRenew(RENEW_DEADLINE_MS / 2);
      if (!isMine) this.#stopLeading(`the lease is held by ${this.#observed?.lease.spec?.holderIdentity ?? "nobody"}`);
      else if (this.#leadership !== undefined) {
        this.#leadership.deadline.cancel();
        this.#leadership.renewedAtMs = startedAt;
        this.#leadership.deadline = this.#deadlineTimer(startedAt);
      } else if (!this.#lifetime.signal.aborted) {
        await this.#stopped;
        if (clock.monotonicMs() < startedAt + RENEW_DEADLINE_MS) this.#startLeading(startedAt);
      }
    } catch (thrown) {
      if (this.#lifetime.signal.aborted) return;
      const error = RheaError.from(thrown);
      const level = error.code === "KUBE_CONFLICT" || error.code === "ALREADY_EXISTS" ? "info" : "warn";
      const isCutOff = !this.#hasSeenLease && (error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED");
      logger.log(level, "leader election: could not acquire or renew the lease", {
        lease: this.#key.name,
        code: error.code,
        error: error.message,
        ...(isCutOff ? { hint: "if the namespace denies egress, set the chart's networkPolicy.egress.enabled" } : {}),
      });
    }
  }

  async #run(): Promise<void> {
    while (!this.#lifetime.signal.aborted) {
      await this.#attempt();
      const jitterMs =
        this.#leadership === undefined ? this.#options.rng.int(Math.ceil(RETRY_PERIOD_MS * JITTER_RATIO)) : 0;
      // The delay rejects only after `close()`, which also ends the loop.
      await delay(this.#options.scheduler, RETRY_PERIOD_MS + jitterMs, this.#lifetime.signal).catch(() => undefined);
    }
  }

  /** Releases the lease if this process still holds it, so that a successor need not wait. */
  async #release(): Promise<void> {
    const { client, identity, clock, logger } = this.#options;
    try {
      // Reread it: the last renewal may have been applied although its response was lost.
      const lease = await client.find(RESOURCES.leases, this.#key, { timeoutMs: RETRY_PERIOD_MS });
      if (lease?.spec?.holderIdentity !== identity) return;
      const now = microTime(clock.wallMs());
      const { leaseTransitions } = lease.spec;
      const free = { holderIdentity: "", leaseDurationSeconds: 1, acquireTime: now, renewTime: now };
      const spec = leaseTransitions === undefined ? free : { ...free, leaseTransitions };
      await client.replace(RESOURCES.leases, { ...lease, spec }, { timeoutMs: RENEW_DEADLINE_MS / 2 });
    } catch (thrown) {
      logger.log("warn", "leader election: could not release the lease; a successor must wait for it to expire", {
        error: RheaError.from(thrown).message,
      });
    }
  }
}
