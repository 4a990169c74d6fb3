/**
 * Finds a region's next leader while the known one says nothing. When a leader hangs or is cut off the others replace it within a second;
 * operations that were sent to it would learn of that only when their attempt's time is over. So a command that changes nothing goes round
 * the other replicas until one takes it: that proves who leads, and only then are the operations sent again.
 */
import { errorFromWire, type RheaError } from "@rhea/common";
import { Command, CommandKind, CommandResult } from "@rhea/proto";
import { Operation, type Carrier } from "./operation.js";
import { noteFailure } from "./attempt-history.js";

/**
 * A leader that owes an answer for so long is worth a search: shorter than any election, longer than a usual pause. Where answers usually take
 * longer, twice as long as they do: a search is no help to who has too much to do.
 */
const SILENCE_MS = 450;
const LATEST_MS = 2_000;
/** A search ends by then; while operations still wait, another one follows. */
const SEARCH_MS = 2_000;
const NOTHING = Command.encode({ kind: CommandKind.CMD_NOOP }).finish();

/** What searches need of the sender. */
export interface LeaderSearchOptions {
  /** Takes the operation that searches. */
  readonly submit: (search: Operation) => void;
  /** A command that was sent after what `silent` owes answers for has been answered. */
  readonly onFound: (search: Operation, regionId: number, silent: Carrier) => void;
}

/** The searches of one client; one at a time for each region. */
export class LeaderSearches {
  readonly #options: LeaderSearchOptions;
  readonly #regions = new Set<number>();
  /** Regions whose believed leader is being asked itself: no other one was found. */
  readonly #asked = new Set<number>();

  constructor(options: LeaderSearchOptions) {
    this.#options = options;
  }

  /** Looks at an operation that waits for its leader's answer; begins to search when that is overdue. */
  look(operation: Operation, silent: Carrier, now: number): void {
    const { route } = operation;
    const waitedMs = now - operation.sentAtMs;
    if (operation.state !== "sent" || waitedMs < SILENCE_MS || operation.isStale) return;
    if (operation.isParked || waitedMs < Math.min(2 * silent.usualMs, LATEST_MS)) return;
    if (route === undefined || route.replicas.length < 2 || this.#regions.has(route.regionId)) return;
    const { regionId } = route;
    const search = this.#begin(this.#regions, operation, regionId, silent, now, () => {
      if (operation.connection !== silent || this.#asked.has(regionId)) return;
      this.#options.submit(this.#begin(this.#asked, operation, regionId, silent, search.deadlineMs));
    });
    search.avoided = silent.storeId;
    search.avoidedSinceMs = Infinity;
    search.avoidedUntilMs = search.deadlineMs;
    // The operation that began it tells its caller what was found.
    noteFailure(operation, silent.storeId, "owes an answer");
    search.trail = operation.trail;
    this.#options.submit(search);
  }

  #begin(
    running: Set<number>,
    operation: Operation,
    regionId: number,
    silent: Carrier,
    now: number,
    onFruitless: () => void = () => undefined,
  ): Operation {
    running.add(regionId);
    const search: Operation = new Operation({
      name: "leader search",
      routeKey: operation.routeKey,
      seal: (sealed) => {
        sealed.command = NOTHING;
      },
      decode: (result) => {
        const { error } = CommandResult.decode(result.commandResult);
        if (error !== null) throw errorFromWire(error);
      },
      resolve: () => {
        running.delete(regionId);
        this.#options.onFound(search, regionId, silent);
      },
      reject: (_error: RheaError) => {
        running.delete(regionId);
        onFruitless();
      },
    });
    search.startedMs = now;
    search.deadlineMs = Math.min(now + SEARCH_MS, operation.deadlineMs);
    search.timeoutMs = search.deadlineMs - now;
    return search;
  }
}
