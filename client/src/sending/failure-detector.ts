/**
 * Detects attempts that wait on an unresponsive store or a deposed leader, and fails them over. The sender calls it on
 * every tick. Abandoning an attempt does not stop the store from applying it, so a write that was sent must be marked
 * `maybeApplied`. Resending it is safe, because stores deduplicate writes.
 */
import { RheaError } from "@rhea/common";
import type { Router } from "../routing/router.js";
import type { AttemptConnection, Operation } from "./operation.js";
import { LeaderSearches } from "./leader-search.js";
import { isOverdue } from "./replica-reads.js";
import { recordFailure } from "./attempt-history.js";

const MAX_ATTEMPT_TIMEOUT_FACTOR = 4;
/** How long an operation avoids an unresponsive store. The other replicas elect a new leader meanwhile. */
const AVOID_MS = 1_500;
/** When a ping is unanswered for this long, all operations on the stream fail over. */
const UNRESPONSIVE_MS = 500;

interface Dependencies {
  readonly attemptTimeoutMs: number;
  readonly router: Router;
  readonly outstanding: { values(): readonly Operation[] };
  /** Submits the no-op write of a leader search. */
  readonly submit: (search: Operation) => void;
  /** Starts the next attempt at once. */
  readonly retry: (operation: Operation) => void;
  readonly onFailure: (operation: Operation, error: RheaError, from: AttemptConnection) => void;
}

export class FailureDetector {
  readonly #deps: Dependencies;
  readonly #searches: LeaderSearches;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#searches = new LeaderSearches({
      submit: deps.submit,
      onFound: (search, regionId, stalled) => this.#onLeaderFound(search, regionId, stalled),
    });
  }

  /** Checks the operation's current attempt, if it has one. */
  check(operation: Operation, now: number): void {
    const { connection } = operation;
    if (connection === undefined) return;
    if (operation.isFollowerRead) {
      if (!isOverdue(operation, connection, now)) return;
      connection.ping(); // other reads avoid that store until it responds
      this.#failAttempt(operation, connection, now);
      return;
    }
    if (now >= operation.checkAtMs) this.#checkLiveness(operation, connection, now);
    // A failover may have moved the operation to another connection.
    if (operation.connection !== undefined) this.#searches.check(operation, operation.connection, now);
  }

  /**
   * Fails over if the store does not respond to pings. A store that does is only slow, so staying in its queue beats
   * starting over; a leader search finds out whether it has been replaced.
   */
  #checkLiveness(operation: Operation, connection: AttemptConnection, now: number): void {
    const wasSent = operation.state === "sent";
    const halfMs = operation.attemptTimeoutMs / 2;
    const pingAgeMs = connection.ping();
    const isUnresponsive = pingAgeMs >= halfMs;
    // Any replica can answer a stale read.
    const isBetterElsewhere = operation.isStale && wasSent && now - operation.sentAtMs >= operation.attemptTimeoutMs;
    if (!isUnresponsive && !isBetterElsewhere) {
      operation.checkAtMs = now + halfMs - Math.max(0, pingAgeMs);
      return;
    }
    operation.attemptTimeoutMs = Math.min(
      operation.attemptTimeoutMs * 2,
      this.#deps.attemptTimeoutMs * MAX_ATTEMPT_TIMEOUT_FACTOR,
    );
    if (isUnresponsive) operation.avoided = { storeId: connection.storeId, sinceMs: now, untilMs: now + AVOID_MS };
    // `markUnresponsive` comes back through onLost, for this operation and all others on the connection.
    if (isUnresponsive && pingAgeMs >= UNRESPONSIVE_MS)
      connection.markUnresponsive(Math.round(now - operation.sentAtMs));
    else {
      if (wasSent && operation.isWrite) operation.maybeApplied = true;
      this.#failAttempt(operation, connection, now);
    }
  }

  #failAttempt(operation: Operation, connection: AttemptConnection, now: number): void {
    connection.abandon(operation);
    const waitedMs = Math.round(now - operation.sentAtMs);
    const message = `region ${operation.route?.regionId ?? 0}: store ${connection.storeId} at ${connection.address} did not answer within ${waitedMs} ms`;
    this.#deps.onFailure(operation, new RheaError("UNAVAILABLE", message), connection);
  }

  /**
   * Resends the region's operations on `stalled` after a leader search has succeeded. Either another store leads now,
   * or the same store responded to the search and so has lost the earlier responses, which it sends in order.
   */
  #onLeaderFound(search: Operation, regionId: number, stalled: AttemptConnection): void {
    const answeredFor = search.route?.regionId ?? regionId;
    const isSame = this.#deps.router.leaderOf(answeredFor) === stalled.storeId;
    if (isSame && answeredFor !== regionId) return;
    for (const operation of this.#deps.outstanding.values()) {
      if (operation.connection !== stalled || operation.route?.regionId !== regionId || operation.isStale) continue;
      if (isSame && !(operation.isWrite && operation.state === "sent" && operation.sentAtMs < search.startedMs))
        continue;
      if (operation.state === "sent" && operation.isWrite) operation.maybeApplied = true;
      recordFailure(operation, stalled.storeId, "silent");
      stalled.abandon(operation);
      operation.tried = operation.prefers = undefined;
      this.#deps.retry(operation);
    }
  }
}
