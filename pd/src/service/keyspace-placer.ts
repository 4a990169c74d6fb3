/**
 * Serves PlaceKeyspace, a long poll that splits off a region for a new keyspace (a virtual etcd cluster). Nothing is
 * persisted: callers retry, also at PD's next leader.
 */
import { RheaError, type Scheduler } from "@rhea/common";
import { keyspaceNameProblem } from "@rhea/proto";
import { isJoint, type Cluster, type RegionView } from "../cluster/index.js";
import type { OperationTable } from "../operations/index.js";
import { planKeyspaceSplit, placementOf } from "../schedule/index.js";

/** A call returns at the first check after this long. Checks run on every tick, so that is within a second. */
const LONG_POLL_MS = 500;
/** Calls beyond this limit return at once, and their callers retry. */
const MAX_PENDING = 4096;
/** A split that a store has refused is not asked of it again for this long, ms. */
const REFUSED_MS = 5000;

/** What it needs of the coordinator. */
interface Dependencies {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly loss: { readonly blocksScheduling: boolean };
  nowMs(): number;
  dispatch(regionId: number): void;
}

interface PendingCall {
  readonly name: string;
  readonly untilMs: number;
  readonly resolve: (regionId: number) => void;
}

export class KeyspacePlacer {
  readonly #pd: Dependencies;
  readonly #scheduler: Scheduler;
  readonly #pending = new Set<PendingCall>();
  #isCheckScheduled = false;

  constructor(pd: Dependencies, scheduler: Scheduler) {
    this.#pd = pd;
    this.#scheduler = scheduler;
  }

  /**
   * The id of the keyspace's region, or 0 if it has none with a leader yet. Rejects with INVALID_ARGUMENT or
   * OPERATION_REFUSED.
   */
  async place(name: string): Promise<number> {
    this.#requirePlaceable(name);
    if (this.#pending.size >= MAX_PENDING) return 0;
    return new Promise((resolve) => {
      this.#pending.add({ name, untilMs: this.#pd.nowMs() + LONG_POLL_MS, resolve });
      this.wake();
    });
  }

  /** Regions may have changed, or time has passed. */
  wake(): void {
    if (this.#pending.size === 0 || this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#scheduler.nextTurn(() => {
      this.#isCheckScheduled = false;
      this.#check();
    });
  }

  close(): void {
    for (const call of this.#pending) this.#respond(call, 0);
  }

  #requirePlaceable(name: string): void {
    const { cluster, loss } = this.#pd;
    const problem = keyspaceNameProblem(name);
    if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", problem);
    const refuse = (why: string) => new RheaError("OPERATION_REFUSED", `keyspace ${name} cannot be placed: ${why}`);
    const placement = placementOf(name, cluster);
    if (placement.kind !== "placed" && loss.blocksScheduling)
      throw refuse(
        "PD's records were rebuilt and some regions have not been reported yet: bring their stores back first",
      );
    if (placement.kind !== "cut") return;
    const { regionId } = placement.region;
    throw refuse(
      `region ${regionId} ends inside its range: merge that region with the next one (rheactl merge), or choose another name`,
    );
  }

  #check(): void {
    const { cluster, operations } = this.#pd;
    const nowMs = this.#pd.nowMs();
    const wanted = new Map<RegionView, Set<string>>();
    for (const call of this.#pending) {
      const placement = placementOf(call.name, cluster);
      if (placement.kind === "within" && isStable(placement.region))
        wanted.set(placement.region, (wanted.get(placement.region) ?? new Set<string>()).add(call.name));
      if (placement.kind === "placed") {
        // The region may be left over from a deleted keyspace. Resetting its idle time prevents a merge, and cancels
        // one that the stores have not begun.
        cluster.regions.resetIdleTime(placement.region.regionId, nowMs);
        operations.advance(placement.region, nowMs);
      }
      if (placement.kind === "placed" && isStable(placement.region)) this.#respond(call, placement.region.regionId);
      else if (nowMs >= call.untilMs) this.#respond(call, 0);
    }
    if (wanted.size > 0 && !this.#pd.loss.blocksScheduling) this.#split(wanted, nowMs);
  }

  /** Like an API request, the split bypasses the scheduling limits and replaces PD's operations other than repairs. */
  #split(wanted: ReadonlyMap<RegionView, ReadonlySet<string>>, nowMs: number): void {
    const { operations } = this.#pd;
    const refused = operations
      .finished()
      .filter(({ kind, state }) => kind === "place-keyspace" && state === "failed")
      .filter(({ finishedAtMs }) => nowMs - finishedAtMs < REFUSED_MS);
    for (const [region, names] of wanted) {
      const { regionId } = region;
      if (operations.of(regionId)?.kind === "place-keyspace" || refused.some((one) => one.regionId === regionId))
        continue;
      if (operations.add(planKeyspaceSplit(region, [...names]), nowMs).kind === "added") this.#pd.dispatch(regionId);
    }
  }

  #respond(call: PendingCall, regionId: number): void {
    this.#pending.delete(call);
    call.resolve(regionId);
  }
}

/**
 * Whether the region has a leader and no merge or joint change in progress. Otherwise the stores would refuse a split,
 * and might refuse a keyspace's first entry.
 */
function isStable(region: RegionView): boolean {
  return region.leaderPeerId !== 0 && region.mergingWith === 0 && !isJoint(region);
}
