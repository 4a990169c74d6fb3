/**
 * Divides a store's one thread among its keyspaces. Each works for a slice and then steps aside. One that takes much time while a neighbour takes little
 * also rests between its slices, so that the neighbour's calls find the loop, and the machine, free.
 */
import type { Clock, Scheduler } from "@rhea/common";
import { KeyspaceMethods } from "@rhea/proto";
import { CALL_BYTES, Pool, type Budgets } from "./budget.js";
import { KEEP_ALIVE_PATH, type Call, type PortLoad, type Share } from "./call.js";
import { WorkMeter } from "./work-meter.js";
import { Queue, type Work } from "./work.js";

const SLICE_MS = { alone: 4, beside: 0.5 } as const;
/** Those that have stepped aside get so much of a turn together. */
const TURN_MS = 2;
/** Or this part of the time that they have waited, if that is more: where other work makes the loop's turns long, fixed slices would starve them. */
const STRETCH = { ratio: 0.5, maxMs: 20 } as const;
/** A keyspace counts as a neighbour for so long after it has worked, and its use fades in about that time. */
const MEMORY_MS = 1_000;
/** Nobody rests who has used less of the time. */
const FREE_USE = 0.08;
/** So a keyspace gets a tenth of the time while it is held back. */
const REST_PER_WORK = 9;
const MAX_REST_MS = 200;
/** A keyspace's jobs take turns by time: by steps, one with many short ones would wait behind every long one. */
const JOB_MS = 0.15;
const SURVEY_MS = 100;

interface Means {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly heapLimitBytes: number;
}

/** The shares of one store. */
export class Turns {
  readonly means: Means;
  readonly meter: WorkMeter;
  /** The store stops, and has only seconds to finish the calls that it has. */
  isLeaving = false;
  readonly #pool: Pool;
  readonly #shares = new Map<string, WeakRef<KeyspaceShare>>();
  readonly #unused = new FinalizationRegistry<{ name: string; budgets: Budgets }>(({ name, budgets }) => {
    // Work that still waited when its replica went has given nothing back.
    budgets.requests.add(-budgets.requests.lentBytes);
    if (this.#shares.get(name)?.deref() === undefined) this.#shares.delete(name);
  });
  readonly #active = new Set<KeyspaceShare>();
  readonly #line = new Queue<KeyspaceShare>();
  #waitedSinceMs = 0;
  /** During a turn: what each of its shares gets at least. */
  #stretchedMs = 0;
  #leastUse = 0;
  #surveyedMs = -Infinity;

  constructor(means: Means) {
    this.means = means;
    this.meter = new WorkMeter(means.clock);
    this.#pool = new Pool(means);
  }

  /** Those that anybody may hold a share of. */
  get keyspaces(): string[] {
    return [...this.#shares.keys()];
  }

  /** The same one for as long as anybody holds it. */
  shareOf(keyspace: string): KeyspaceShare {
    let share = this.#shares.get(keyspace)?.deref();
    if (share === undefined) {
      share = new KeyspaceShare(this, this.#pool.open());
      this.#shares.set(keyspace, new WeakRef(share));
      this.#unused.register(share, { name: keyspace, budgets: share.budgets });
    }
    return share;
  }

  /** A share begins to work: for how long it may. */
  begin(share: KeyspaceShare, nowMs: number): number {
    this.meter.begin(nowMs);
    if (!this.#active.has(share)) {
      this.#active.add(share);
      this.#leastUse = Math.min(this.#leastUse, share.useAt(nowMs));
    }
    if (nowMs - this.#surveyedMs >= SURVEY_MS) this.#survey(share, nowMs);
    return Math.max(this.#stretchedMs, this.#active.size > 1 ? SLICE_MS.beside : SLICE_MS.alone);
  }

  /** Whether a share has to rest after its slice. */
  holdsBack(share: KeyspaceShare, nowMs: number): boolean {
    return !this.isLeaving && this.#active.size > 1 && share.useAt(nowMs) >= Math.max(FREE_USE, 2 * this.#leastUse);
  }

  #survey(working: KeyspaceShare, nowMs: number): void {
    this.#surveyedMs = nowMs;
    this.#leastUse = Infinity;
    for (const share of this.#active) {
      if (share !== working && nowMs - share.workedAtMs > MEMORY_MS) this.#active.delete(share);
      else this.#leastUse = Math.min(this.#leastUse, share.useAt(nowMs));
    }
  }

  /** Has a share resumed in a later turn. */
  enqueue(share: KeyspaceShare): void {
    this.#line.push(share);
    if (this.#line.length > 1) return;
    this.#waitedSinceMs = this.means.clock.monotonicMs();
    this.means.scheduler.nextTurn(this.#turn);
  }

  readonly #turn = (): void => {
    const { clock } = this.means;
    const [nowMs, due] = [clock.monotonicMs(), this.#line.takeAll()];
    const owedMs = Math.min(STRETCH.maxMs, STRETCH.ratio * (nowMs - this.#waitedSinceMs));
    const endMs = nowMs + Math.max(TURN_MS, owedMs);
    this.#stretchedMs = owedMs / due.length;
    // Those for whom no time is left stay ahead of those who have had their slice.
    const again: (() => void)[] = [];
    for (const [at, share] of due.entries()) {
      if (at === 0 || clock.monotonicMs() < endMs) share.resume(again);
      else this.enqueue(share);
    }
    this.#stretchedMs = 0;
    for (const stepAside of again) stepAside();
  };
}

/**
 * The kinds of a keyspace's work: proposing and applying; reading and writing connections; serving calls; renewing leases; serving long requests; events and long answers. Those that have jobs get equal time, however many
 * each has. `replay` applies what another leader has taken, and loads the index. It goes on during a rest: holding it back would slow no
 * caller, and leave the replica ever further behind. `none` runs at once, and is not counted.
 */
export type LaneName = "log" | "port" | "calls" | "leases" | "long" | "bulk" | "replay" | "none";

/** For a call's short steps. Managing a keyspace is none of its work: a stranger can have it described, and it must not become a neighbour for whom others rest. */
export function laneOf({ path }: Pick<Call, "path">): LaneName {
  if (path === KeyspaceMethods.Manage.path) return "none";
  return path === KEEP_ALIVE_PATH ? "leases" : "calls";
}

class Lane {
  readonly jobs = new Queue<() => boolean>();
  usedMs = 0;
  /** For so long it goes on while its keyspace rests. */
  restlessMs: number;

  constructor(restlessMs = 0) {
    this.restlessMs = restlessMs;
  }
}

interface Manner {
  /** Default: calls. */
  readonly lane?: LaneName;
  /** Asked before each step; once it says no, the work's `finally` blocks run and nothing else does. */
  readonly isWanted?: () => boolean;
}

/** One keyspace's jobs, which take turns. */
export class KeyspaceShare implements Share {
  readonly budgets: Budgets;
  portLoad?: PortLoad;
  workedAtMs = 0;
  /** It has just lost its calls for lack of memory. */
  isShed = false;
  readonly #turns: Turns;
  readonly #lanes = {
    log: new Lane(),
    port: new Lane(),
    calls: new Lane(),
    leases: new Lane(),
    long: new Lane(),
    bulk: new Lane(),
    replay: new Lane(Infinity),
  };
  readonly #allLanes = Object.values(this.#lanes);
  /** Of the job that works, or has worked last. */
  #lane = this.#lanes.calls;
  /** Ms of work, fading. */
  #usedMs = 0;
  /** Since it last stepped aside. */
  #spentMs = 0;
  /** The end of the slice, while it works. */
  #untilMs: number | undefined;
  #isAside = false;
  #isResting = false;
  #restedAtMs = -Infinity;

  constructor(turns: Turns, budgets: Budgets) {
    this.budgets = budgets;
    this.#turns = turns;
  }

  run(step: () => boolean, name: LaneName = "calls"): void {
    if (name === "none") for (;;) if (!step()) return;
    const [untilMs, lane] = [this.#untilMs, this.#lanes[name]];
    const mayWork = !this.#isResting || lane.restlessMs > 0;
    // Bulk must not take the time of the job that has caused it.
    if (mayWork && untilMs !== undefined && (name !== "bulk" || lane === this.#lane))
      while (this.#turns.means.clock.monotonicMs() < untilMs) if (!step()) return;
    lane.jobs.push(step);
    if (mayWork && untilMs === undefined && !this.#isAside) this.#work()?.();
  }

  /** Does work to its end. */
  perform(work: Work<void>, onError: (error: unknown) => void, { lane, isWanted }: Manner = {}): void {
    let [given, hasFailed]: [unknown, boolean] = [undefined, false];
    const resume = (value: unknown, isError = false): void => {
      [given, hasFailed] = [value, isError];
      this.run(step, lane);
    };
    const step = (): boolean => {
      try {
        const { done, value } =
          isWanted?.() === false ? work.return() : hasFailed ? work.throw(given) : work.next(given);
        hasFailed = false;
        if (done === true) return false;
        value?.then(resume, (error: unknown) => resume(error, true));
        return value === undefined;
      } catch (error) {
        onError(error);
        return false;
      }
    };
    this.run(step, lane);
  }

  /** Jobs that wait for their turn. */
  get jobCount(): number {
    return this.#allLanes.reduce((sum, { jobs }) => sum + jobs.length, 0);
  }

  /** It has had to rest lately. */
  get isHeldBack(): boolean {
    return this.workedAtMs - this.#restedAtMs < MEMORY_MS;
  }

  get takesCalls(): boolean {
    return !this.isShed && this.budgets.requests.fits(CALL_BYTES * this.jobCount);
  }

  /** The memory of its calls, by estimate. */
  get countedBytes(): number {
    const lent = Object.values(this.budgets).reduce((sum, { lentBytes }) => sum + lentBytes, 0);
    return lent + CALL_BYTES * this.jobCount + (this.portLoad?.bytes ?? 0);
  }

  /** Lets the lane `log` work for so long during rests. */
  hurry(ms: number): void {
    this.#lanes.log.restlessMs = ms;
  }

  /** Counts time that the keyspace has cost outside of its steps: in the log, the engine, the network. */
  charge(ms: number): void {
    this.#spentMs += ms;
    this.#usedMs += ms;
  }

  /** The part of the time that it has taken lately. */
  useAt(nowMs: number): number {
    return (this.#usedMs * Math.exp((this.workedAtMs - nowMs) / MEMORY_MS)) / MEMORY_MS;
  }

  /** Its next slice. What makes it step aside again is left to the caller. */
  resume(later: (() => void)[]): void {
    [this.#isAside, this.#spentMs] = [false, 0];
    const stepAside = this.#dueLane() && this.#work();
    if (stepAside !== undefined) later.push(stepAside);
  }

  #dueLane(): Lane | undefined {
    let due: Lane | undefined;
    for (const lane of this.#allLanes) {
      const mayWork = lane.jobs.length > 0 && (!this.#isResting || lane.restlessMs > 0);
      if (mayWork && lane.usedMs < (due?.usedMs ?? Infinity)) due = lane;
    }
    return due;
  }

  /** Gives a lane's next job its turn, and returns the time afterwards. */
  #doJob(lane: Lane, beganMs: number, endMs: number): number {
    const step = lane.jobs.shift();
    if (step === undefined) return beganMs;
    this.#lane = lane;
    let goesOn: boolean, nowMs: number;
    do {
      goesOn = step();
      nowMs = this.#turns.means.clock.monotonicMs();
    } while (goesOn && nowMs < endMs);
    if (goesOn) lane.jobs.push(step);
    if (this.#isResting) {
      lane.restlessMs -= nowMs - beganMs;
      return nowMs;
    }
    // A lane without jobs saves no time up.
    for (const other of this.#allLanes) other.usedMs = Math.max(other.usedMs, lane.usedMs);
    lane.usedMs += nowMs - beganMs;
    return nowMs;
  }

  #work(): (() => void) | undefined {
    const { clock } = this.#turns.means;
    const beganMs = clock.monotonicMs();
    this.#usedMs = this.useAt(beganMs) * MEMORY_MS;
    this.workedAtMs = beganMs;
    const sliceMs = this.#turns.begin(this, beganMs);
    const untilMs = (this.#untilMs = beganMs + sliceMs - this.#spentMs);
    let nowMs = beganMs;
    for (let lane = this.#dueLane(); lane !== undefined; lane = nowMs < untilMs ? this.#dueLane() : undefined)
      nowMs = this.#doJob(lane, nowMs, Math.min(untilMs, nowMs + JOB_MS));
    this.#untilMs = undefined;
    this.charge(this.#turns.meter.workedMs(nowMs - beganMs));
    if (this.#spentMs < sliceMs && this.#dueLane() === undefined) return undefined;
    this.#isAside = true;
    return () => this.#stepAside(nowMs);
  }

  #stepAside(nowMs: number): void {
    this.#turns.enqueue(this);
    if (this.#isResting || !this.#turns.holdsBack(this, nowMs)) return;
    this.#isResting = true;
    this.#restedAtMs = nowMs;
    this.#turns.means.scheduler.setTimer(Math.min(MAX_REST_MS, REST_PER_WORK * this.#spentMs), () => {
      this.#isResting = false;
      if (this.#isAside) return;
      this.#isAside = true;
      this.#turns.enqueue(this);
    });
  }
}
