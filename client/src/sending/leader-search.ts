/**
 * Finds a region's new leader while the cached one is unresponsive. A hung or partitioned leader is replaced within a
 * second, but operations sent to it would notice only at their attempt timeout. So a no-op write is sent to the other
 * replicas until one commits it, which proves who leads. Only then are the operations resent.
 */
import { errorFromWire, type RheaError } from "@rhea/common";
import { Command, CommandKind, CommandResult } from "@rhea/proto";
import { Operation, type AttemptConnection } from "./operation.js";
import { recordFailure } from "./attempt-history.js";

/**
 * A search starts when a response is this late: shorter than an election, longer than a typical pause. For a slow store
 * the threshold is twice its average latency, since a search only adds load.
 */
const UNRESPONSIVE_MS = 450;
const LATEST_MS = 2_000;
/** A search ends by then; while operations still wait, another one follows. */
const SEARCH_MS = 2_000;
const NOOP = Command.encode({ kind: CommandKind.CMD_NOOP }).finish();

/** What searches need of the sender. */
export interface LeaderSearchOptions {
  /** Submits the no-op write. */
  readonly submit: (search: Operation) => void;
  /** The no-op, which was sent after the operations pending on `stalled`, has succeeded. */
  readonly onFound: (search: Operation, regionId: number, stalled: AttemptConnection) => void;
}

/** The searches of one client; one at a time for each region. */
export class LeaderSearches {
  readonly #options: LeaderSearchOptions;
  readonly #regions = new Set<number>();
  /** Regions for which no other leader was found, so the no-op is now sent to the cached leader. */
  readonly #probingLeader = new Set<number>();

  constructor(options: LeaderSearchOptions) {
    this.#options = options;
  }

  /** Starts a search if the operation's response is overdue. */
  check(operation: Operation, stalled: AttemptConnection, now: number): void {
    const { route } = operation;
    const waitedMs = now - operation.sentAtMs;
    if (operation.state !== "sent" || waitedMs < UNRESPONSIVE_MS || operation.isStale) return;
    if (operation.isLongPoll || waitedMs < Math.min(2 * stalled.averageLatencyMs, LATEST_MS)) return;
    if (route === undefined || route.replicas.length < 2 || this.#regions.has(route.regionId)) return;
    const { regionId } = route;
    const search = this.#begin(this.#regions, operation, regionId, stalled, now, () => {
      if (operation.connection !== stalled || this.#probingLeader.has(regionId)) return;
      this.#options.submit(this.#begin(this.#probingLeader, operation, regionId, stalled, search.deadlineMs));
    });
    // With `sinceMs: Infinity`, the search avoids the stalled store even if that responds to other requests.
    search.avoided = { storeId: stalled.storeId, sinceMs: Infinity, untilMs: search.deadlineMs };
    // Shared, so that the search's failures appear in the operation's error.
    recordFailure(operation, stalled.storeId, "response overdue");
    search.history = operation.history;
    this.#options.submit(search);
  }

  #begin(
    running: Set<number>,
    operation: Operation,
    regionId: number,
    stalled: AttemptConnection,
    now: number,
    onNotFound: () => void = () => undefined,
  ): Operation {
    running.add(regionId);
    const search: Operation = new Operation({
      name: "leader search",
      routeKey: operation.routeKey,
      encode: (pending) => {
        pending.command = NOOP;
      },
      decode: (result) => {
        const { error } = CommandResult.decode(result.commandResult);
        if (error !== null) throw errorFromWire(error);
      },
      resolve: () => {
        running.delete(regionId);
        this.#options.onFound(search, regionId, stalled);
      },
      reject: (_error: RheaError) => {
        running.delete(regionId);
        onNotFound();
      },
    });
    search.startedMs = now;
    search.deadlineMs = Math.min(now + SEARCH_MS, operation.deadlineMs);
    search.timeoutMs = search.deadlineMs - now;
    return search;
  }
}
