/**
 * The cluster of a keyspace simulation: stores with etcd ports, and with clocks that can advance during synchronous
 * work.
 */
import type { Clock, Scheduler } from "@rhea/common";
import { keyspaceAt } from "@rhea/proto";
import type { RegionHandle } from "@rhea/store";
import { createProcessTime } from "@rhea/testkit";
import type { Incarnation } from "../world/sim-process.js";
import type { SimStore, SimStoreOptions } from "../world/sim-store.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import type { SimContext } from "../world/context.js";
import { leaders } from "../world/invariants.js";
import { KeyspaceHistory } from "./history.js";
import type { SimEtcdPort } from "./etcd-port.js";

/** Longer than a tenant's time slice, so that even a short entry sometimes needs two. */
const PREEMPTION = { ms: 10, everyReads: 10 } as const;
/** The log is short, so that a replica that was unreachable needs a snapshot. */
const RAFT = { tickMs: 50, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 16 };
const FLAGS = { "kept.ms": 1_000, "sessions.idle-ms": 60_000 };
const NAMES = ["a", "a-b", "c"];

/**
 * `gentle`: only graceful operations, which must fail no write. `healed`: clients use long timeouts, and watchers stay
 * connected.
 */
type Phase = "gentle" | "chaos" | "healed";

export interface KeyspaceCluster extends SmallCluster {
  readonly histories: readonly KeyspaceHistory[];
  /** The clients' scheduler. */
  readonly scheduler: Scheduler;
  /** Further errors with which a store may end a watch. */
  readonly expectedWatchErrors?: RegExp;
  phase: Phase;
}

/** `readMs`: how far each clock read advances a store's clock. */
export async function startKeyspaceCluster(sim: SimContext, readMs: number): Promise<KeyspaceCluster> {
  const { queue, random } = sim;
  const names = NAMES.slice(0, random.between(2, 3));
  const recreated = random.pick(names);
  const overrides: SimStoreOptions["overrides"] = (store, incarnation) => ({
    env: readMs === 0 ? incarnation.env : { ...incarnation.env, clock: busyClock(store, incarnation, readMs) },
  });
  const [storeCount, compareMs] = [random.between(4, 5), random.pick([0, 2_000])];
  const cluster = await startSmallCluster(sim, {
    storeCount,
    compareMs,
    raft: RAFT,
    flags: FLAGS,
    keyspaces: names,
    overrides,
    limitMs: 30_000,
  });
  const { scheduler } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  const histories = names.map((name) => new KeyspaceHistory(name, name === recreated));
  return { ...cluster, histories, scheduler, phase: "gentle" };
}

/**
 * A clock that advances within an event-loop iteration, so that time slices end. The store then pauses until virtual
 * time has caught up.
 */
function busyClock(store: SimStore, { env: { clock }, isOver }: Incarnation, readMs: number): Clock {
  let busyUntilMs = 0;
  let readsInApply = 0;
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs() {
      const nowMs = clock.monotonicMs();
      const isApplying = NAMES.some((name) => store.engine?.keyspaces.all.replicaOf(name)?.isApplying === true);
      const isPreempted = isApplying && ++readsInApply % PREEMPTION.everyReads === 0;
      busyUntilMs = Math.max(busyUntilMs, nowMs) + (isPreempted ? PREEMPTION.ms : readMs);
      if (!isOver()) store.pause(busyUntilMs - nowMs);
      return busyUntilMs;
    },
  };
}

/** The keyspace's region as its leader has it. */
export function regionOf({ stores }: SmallCluster, name: string): RegionHandle | undefined {
  return leaders(stores()).find(({ descriptor: { start, end } }) => keyspaceAt(start, end) === name);
}

/** One that a client can connect to. */
export const randomPort = ({ ports, pickAny }: KeyspaceCluster): SimEtcdPort | undefined =>
  pickAny(ports.filter(({ isOpen }) => isOpen));
