/** Serves PlaceKeyspace. It knows only the calls that it holds: callers repeat theirs, also to PD's next leader. */
import { RheaError, type Scheduler } from "@rhea/common";
import { KEYSPACES_LEVEL, flawOfKeyspaceName } from "@rhea/proto";
import { isJoint, type Cluster, type RegionView } from "../cluster/index.js";
import type { OperationTable } from "../operations/index.js";
import { planKeyspaceSplit, standingOf } from "../schedule/index.js";

/** A call is answered at the first look after this long, ms. With a look at every tick, that is within a second. */
const HOLD_MS = 500;
/** More calls than this are answered at once, and come again. */
const MAX_HELD = 4096;
/** A split that a store has refused is not asked of it again for this long, ms. */
const REFUSED_MS = 5000;

/** What it needs of the coordinator. */
interface Host {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly loss: { readonly holdsScheduling: boolean };
  nowMs(): number;
  dispatch(regionId: number): void;
}

interface HeldCall {
  readonly name: string;
  readonly untilMs: number;
  readonly resolve: (regionId: number) => void;
}

export class KeyspacePlacer {
  readonly #host: Host;
  readonly #scheduler: Scheduler;
  readonly #held = new Set<HeldCall>();
  #isLookDue = false;

  constructor(host: Host, scheduler: Scheduler) {
    this.#host = host;
    this.#scheduler = scheduler;
  }

  /** The id of the keyspace's region, or 0 if it has none with a leader yet. Rejects with INVALID_ARGUMENT, VERSION_UNSUPPORTED or OPERATION_REFUSED. */
  async place(name: string): Promise<number> {
    this.#requirePlaceable(name);
    if (this.#held.size >= MAX_HELD) return 0;
    return new Promise((resolve) => {
      this.#held.add({ name, untilMs: this.#host.nowMs() + HOLD_MS, resolve });
      this.wake();
    });
  }

  /** Regions may have changed, or time has passed. */
  wake(): void {
    if (this.#held.size === 0 || this.#isLookDue) return;
    this.#isLookDue = true;
    this.#scheduler.nextTurn(() => {
      this.#isLookDue = false;
      this.#look();
    });
  }

  close(): void {
    for (const call of this.#held) this.#answer(call, 0);
  }

  #requirePlaceable(name: string): void {
    const { cluster, loss } = this.#host;
    const flaw = flawOfKeyspaceName(name);
    if (flaw !== undefined) throw new RheaError("INVALID_ARGUMENT", flaw);
    if (cluster.featureLevel < KEYSPACES_LEVEL) {
      const levels = `keyspaces need feature level ${KEYSPACES_LEVEL}, the cluster is at ${cluster.featureLevel}`;
      throw new RheaError("VERSION_UNSUPPORTED", `${levels}: upgrade all stores and PD members first`);
    }
    const refuse = (why: string) => new RheaError("OPERATION_REFUSED", `keyspace ${name} cannot be placed: ${why}`);
    const standing = standingOf(name, cluster);
    if (standing.kind !== "placed" && loss.holdsScheduling)
      throw refuse(
        "PD's records were rebuilt and some regions have not been reported yet: bring their stores back first",
      );
    if (standing.kind !== "cut") return;
    const { regionId } = standing.region;
    throw refuse(
      `region ${regionId} ends inside its range: merge that region with the next one (rheactl merge), or choose another name`,
    );
  }

  #look(): void {
    const { cluster, operations } = this.#host;
    const nowMs = this.#host.nowMs();
    const wanted = new Map<RegionView, Set<string>>();
    for (const call of this.#held) {
      const standing = standingOf(call.name, cluster);
      if (standing.kind === "within" && isSteady(standing.region))
        wanted.set(standing.region, (wanted.get(standing.region) ?? new Set<string>()).add(call.name));
      if (standing.kind === "placed") {
        // It may be left from a deleted keyspace: no merge begins now, and one that the stores have not begun ends.
        cluster.regions.noteWanted(standing.region.regionId, nowMs);
        operations.advance(standing.region, nowMs);
      }
      if (standing.kind === "placed" && isSteady(standing.region)) this.#answer(call, standing.region.regionId);
      else if (nowMs >= call.untilMs) this.#answer(call, 0);
    }
    if (wanted.size > 0 && !this.#host.loss.holdsScheduling) this.#split(wanted, nowMs);
  }

  /** Like a request, it passes no limit and replaces what PD has begun itself. */
  #split(wanted: ReadonlyMap<RegionView, ReadonlySet<string>>, nowMs: number): void {
    const { operations } = this.#host;
    const refused = operations
      .finished()
      .filter(({ kind, state }) => kind === "place-keyspace" && state === "failed")
      .filter(({ finishedAtMs }) => nowMs - finishedAtMs < REFUSED_MS);
    for (const [region, names] of wanted) {
      const { regionId } = region;
      if (operations.of(regionId)?.kind === "place-keyspace" || refused.some((one) => one.regionId === regionId))
        continue;
      if (operations.add(planKeyspaceSplit(region, [...names]), nowMs).kind === "added") this.#host.dispatch(regionId);
    }
  }

  #answer(call: HeldCall, regionId: number): void {
    this.#held.delete(call);
    call.resolve(regionId);
  }
}

/** Else the stores would refuse a split, and a keyspace's first entry might not be taken. */
function isSteady(region: RegionView): boolean {
  return region.leaderPeerId !== 0 && region.mergingWith === 0 && !isJoint(region);
}
