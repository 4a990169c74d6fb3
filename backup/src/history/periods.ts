/** Joins the points of a cluster's chains into periods in which something stayed the same. */
import { chainsUpTo, endOf, listChains, startOf } from "../repository/catalog.js";
import { pointId, rfc3339 } from "../repository/names.js";
import { MAX_POINT_GAP_MS, type Repository } from "../repository/restore-point.js";
import { relatedChains } from "../repository/select-cluster.js";
import { replayChain, type Observation, type Tracker } from "./replay.js";

export interface HistoryDependencies {
  readonly repository: Repository;
  /** Announces a phase, and returns the function that reports its progress. */
  startPhase(label: string, unit: "count"): (done: number, total: number) => void;
  /** Called once for each reason why points are left out. */
  readonly onDamage: (problem: string) => void;
}

/** The points of a cluster, its predecessors and its successors between two Unix times, inclusive. */
export interface TimeWindow {
  readonly clusterId: number;
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

export interface Comparable {
  /** Consecutive points with the same identity form a period. */
  readonly identity: string;
}

export interface Period<State> {
  /** The times of the first and the last point. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly lastId: string;
  /** At the last point. */
  readonly state: State;
}

/** Adds to a chain's observations. Of a run in which nothing changes, only the first and the last are kept. */
function extendRun<State extends Comparable>(observations: Observation<State>[], next: Observation<State>): void {
  const isSame = (other: Observation<State> | undefined): boolean =>
    other?.entry.segment === next.entry.segment &&
    other.states.every((state, at) => state?.identity === next.states[at]?.identity);
  if (isSame(observations.at(-1)) && isSame(observations.at(-2))) observations.pop();
  observations.push(next);
}

/**
 * Returns the periods of each tracker, oldest first.
 *
 * @param isWanted ends the search early: chains that end before a point with such a state are not read.
 */
export async function readPeriods<State extends Comparable>(
  dependencies: HistoryDependencies,
  { clusterId, sinceMs = 0, untilMs = Infinity }: TimeWindow,
  newTrackers: () => readonly Tracker<State>[],
  isWanted: (state: State) => boolean = () => false,
): Promise<Period<State>[][]> {
  const { repository } = dependencies;
  const related = await relatedChains(repository, await listChains(repository.store), clusterId);
  const chains = chainsUpTo(related, untilMs).filter((chain) => endOf(chain) >= sinceMs);
  let total = chains.reduce((sum, { pointCount }) => sum + pointCount, 0);
  const report = dependencies.startPhase("searching restore points", "count");
  const problems = new Set<string>();
  const onDamage = (problem: string): void => void problems.add(problem);
  const observations: Observation<State>[] = [];
  let [done, foundMs] = [0, 0];
  for (const summary of chains) {
    if (endOf(summary) < foundMs) break;
    const chain = await summary.load();
    total += chain.entries.filter(({ timeMs }) => timeMs <= untilMs).length - summary.pointCount;
    // Where chains overlap, a point of one can interrupt a run of the other.
    const isShared = (timeMs: number): boolean =>
      chains.some(
        (other) =>
          other !== summary && startOf(other) - MAX_POINT_GAP_MS <= timeMs && timeMs <= endOf(other) + MAX_POINT_GAP_MS,
      );
    for await (const observation of replayChain({ repository, onDamage }, chain, untilMs, newTrackers)) {
      const { entry, states } = observation;
      report(++done, total);
      if (entry.timeMs >= sinceMs) {
        if (isShared(entry.timeMs)) observations.push(observation);
        else extendRun(observations, observation);
      }
      if (states.some((state) => state !== undefined && isWanted(state))) foundMs = Math.max(foundMs, entry.timeMs);
    }
  }
  for (const problem of problems) dependencies.onDamage(problem);
  observations.sort((a, b) => a.entry.timeMs - b.entry.timeMs);
  return newTrackers().map((_, index) => periodsOf(observations, index));
}

function periodsOf<State extends Comparable>(observations: readonly Observation<State>[], index: number) {
  const periods: Period<State>[] = [];
  for (const { entry, states } of observations) {
    const state = states[index];
    if (state === undefined) continue;
    const continued = periods.at(-1)?.state.identity === state.identity ? periods.pop() : undefined;
    periods.push({ fromMs: continued?.fromMs ?? entry.timeMs, toMs: entry.timeMs, lastId: pointId(entry), state });
  }
  return periods;
}

/** Says which point is the last with a wanted state, to follow the message that a point lacks something. */
export async function describeLastPoint<State extends Comparable>(
  dependencies: Omit<HistoryDependencies, "onDamage">,
  { clusterId, timeMs }: { readonly clusterId: number; readonly timeMs: number },
  newTracker: () => Tracker<State>,
  isWanted: (state: State) => boolean,
): Promise<{ text: string; lastPointTime?: string }> {
  let damage = "";
  const searching = {
    ...dependencies,
    onDamage: (problem: string) => (damage = `; some points are unreadable: ${problem}`),
  };
  const lastIn = async (window: TimeWindow) =>
    (await readPeriods(searching, window, () => [newTracker()], isWanted))[0]?.findLast(({ state }) => isWanted(state));
  const earlier = await lastIn({ clusterId, untilMs: timeMs });
  const found = earlier ?? (await lastIn({ clusterId, sinceMs: timeMs + 1 }));
  if (found === undefined) return { text: `no other point has it either${damage}` };
  const when = earlier === undefined ? "only later points have it, the last at" : "it last existed at";
  const text = `${when} ${rfc3339(found.toMs)} (--id ${found.lastId})${damage}`;
  return { text, ...(earlier && { lastPointTime: rfc3339(earlier.toMs) }) };
}
