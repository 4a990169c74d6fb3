/** Decides when the replicas on a store are walked for their size (docs/internals/regions.md). It looks only at those that were written. */
import type { Extent } from "@rhea/proto";
import { measureRegion, type Survey } from "../region/measure.js";
import type { Region } from "../region/region.js";
import type { StoreEnvironment } from "./api.js";
import { createBackgroundPacer, createPacer, walkCostMs } from "./pacer.js";

/** What it takes to begin a walk, however few rows it meets. */
const BEGIN_COST_MS = 0.3;
/** A lane goes on while it owes less rest than this: the time between two ticks. */
const REST_OWED_MS = 1_000;

/** Walks one region at a time, and rests `restRatio` times what that has cost. */
interface Lane {
  readonly isUrgent: boolean;
  readonly restRatio: number;
  readonly createPacer: typeof createPacer;
  walks: Region | undefined;
  restsUntilMs: number;
}

const costMs = ({ load }: Region): number => BEGIN_COST_MS + walkCostMs(load.approximateKeys, load.approximateSize);

export class SizeMeter {
  /** Above this PD splits a region; none before PD has said. */
  limit: Extent = { bytes: Infinity, keys: Infinity };
  readonly #env: StoreEnvironment;
  /** Regions whose size is in doubt, and since when. */
  readonly #due = new Map<Region, number>();
  readonly #lanes: readonly Lane[] = [
    { isUrgent: true, restRatio: 5, createPacer, walks: undefined, restsUntilMs: 0 },
    { isUrgent: false, restRatio: 100, createPacer: createBackgroundPacer, walks: undefined, restsUntilMs: 0 },
  ];
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Says that a region has started or changed. */
  note(region: Region): void {
    if (region.load.isDue && !this.#due.has(region)) this.#due.set(region, this.#env.clock.monotonicMs());
  }

  /** Called once a second. A region whose walk fails stays due. */
  async tick(): Promise<void> {
    if (this.#due.size > 0) await Promise.all(this.#lanes.map((lane) => this.#run(lane)));
  }

  /** Walks a region now; what is found becomes its size. */
  async measure(region: Region, pace = createPacer(this.#env.clock, this.#env.scheduler)): Promise<Survey> {
    const { load, context } = region;
    const take = load.beginWalk();
    const survey = await measureRegion(region, pace);
    const isNews =
      load.doubt === undefined || survey.bytes !== load.approximateSize || survey.keys !== load.approximateKeys;
    // Its records must not be written while a snapshot lands, nor after its end.
    if (this.#isClosed || !isSteady(region) || !take(survey)) return survey;
    context.overlay.markDirty(region);
    context.overlay.endTurn();
    if (isNews && region.isLeader) context.onChanged(region);
    return survey;
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(lane: Lane): Promise<void> {
    const { clock, scheduler } = this.#env;
    const mustRest = (): boolean => this.#isClosed || lane.restsUntilMs > clock.monotonicMs() + REST_OWED_MS;
    if (lane.walks !== undefined || mustRest()) return;
    const pace = lane.createPacer(clock, scheduler);
    for (const region of this.#lineOf(lane)) {
      if (mustRest()) return;
      if (!region.load.isDue || !isSteady(region) || this.#lanes.some(({ walks }) => walks === region)) continue;
      lane.walks = region;
      // To the back of the line, also if the walk fails.
      this.#due.set(region, clock.monotonicMs());
      await this.measure(region, pace).finally(() => {
        lane.walks = undefined;
        lane.restsUntilMs = Math.max(clock.monotonicMs(), lane.restsUntilMs) + lane.restRatio * costMs(region);
      });
    }
  }

  /** First come those that have waited longest for what they cost: small ones are quick, and large ones get their turn. */
  #lineOf({ isUrgent }: Lane): Region[] {
    const nowMs = this.#env.clock.monotonicMs();
    const line: { region: Region; claim: number }[] = [];
    for (const [region, sinceMs] of this.#due) {
      const { load } = region;
      if (!load.isDue || region.state !== "live" || region.fault !== undefined) this.#due.delete(region);
      else if (isUrgent === (region.isLeader && load.isUrgent(this.limit)))
        line.push({ region, claim: (nowMs - sinceMs) / costMs(region) });
    }
    return line.sort((a, b) => b.claim - a.claim).map(({ region }) => region);
  }
}

function isSteady({ state, fault, exclusive, isIncomplete }: Region): boolean {
  return state === "live" && fault === undefined && exclusive === undefined && !isIncomplete;
}
