/**
 * What all parts of one simulation share: virtual time, the seeded random source, the network, counters and violations.
 * A seed replays exactly only if every part takes its time from `queue` and its randomness from `random`.
 */
import { silentLogger, type Logger } from "@rhea/common";
import { createRandom, createSimNet, createPartitions, EventQueue } from "@rhea/testkit";
import type { SimNet, SimRandom, Partitions } from "@rhea/testkit";

/** A range to draw from; both ends belong to it. */
export type RangeMs = readonly [fromMs: number, toMs: number];

export interface SimContext {
  readonly seed: number;
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: SimNet;
  readonly partitions: Partitions;
  /** Added to the wall clocks of its processes; default 0. */
  readonly wallOffsetMs?: number;
  /** Receives the logs of all processes. */
  readonly logger: Logger;
  /** Bugs and broken invariants, never planned faults. The first one ends the simulation. */
  readonly violations: Error[];
  readonly onViolation: (error: Error) => void;
  /**
   * How often each fault was done and each rare case seen. Simulations and tests wait for or require some of these
   * names, such as those in `Nemesis.missingFaults`, so rename them together.
   */
  readonly counts: Record<string, number>;
  readonly count: (name: string) => void;
  /** Plans something for a moment drawn from this range. */
  readonly later: (fromMs: number, toMs: number, run: () => void) => void;
  /** One of the items; undefined for none. */
  readonly pickAny: <T>(items: readonly T[]) => T | undefined;
}

export function createSimContext(seed: number, logger = silentLogger): SimContext {
  const queue = new EventQueue();
  const random = createRandom(seed);
  const net = createSimNet(queue, random);
  const violations: Error[] = [];
  const counts: Record<string, number> = {};
  return {
    seed,
    queue,
    random,
    net,
    partitions: createPartitions(net),
    logger,
    violations,
    onViolation: (error) => void violations.push(error),
    counts,
    count: (name) => (counts[name] = (counts[name] ?? 0) + 1),
    later: (fromMs, toMs, run) => queue.plan(random.between(fromMs, toMs), run),
    pickAny: (items) => (items.length === 0 ? undefined : random.pick(items)),
  };
}

/** What every kind of simulation reports. */
export interface Outcome {
  readonly seed: number;
  /** Why it failed, or undefined. */
  readonly failure: string | undefined;
  readonly virtualMs: number;
  readonly events: number;
  /** Calls that clients began. */
  readonly operations: number;
  /** Those of them that were acknowledged. */
  readonly completed: number;
  /** Digest of all that happened: equal seeds give equal traces. */
  readonly trace: string;
}

/** `traced`: further figures that two runs of a seed must agree on. */
export function outcomeOf(
  { seed, queue, net, violations }: SimContext,
  { operations, completed }: Pick<Outcome, "operations" | "completed">,
  ...traced: number[]
): Outcome {
  return {
    seed,
    failure: violations[0]?.message,
    virtualMs: Math.round(queue.nowMs),
    events: queue.count,
    operations,
    completed,
    trace: [queue.count, net.delivered, ...traced, completed, net.digest].join("/"),
  };
}
