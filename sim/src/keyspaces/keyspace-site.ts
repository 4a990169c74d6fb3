/** The cluster of a keyspace world: stores with etcd ports, and with clocks that may go on while they work. */
import type { Clock, Scheduler } from "@rhea/common";
import { keyspaceAt } from "@rhea/proto";
import type { RegionHandle } from "@rhea/store";
import { createProcessTime } from "@rhea/testkit";
import type { Life } from "../world/sim-process.js";
import type { SimStore, StoreSetting } from "../world/sim-store.js";
import { startSmallSite, type SmallSite } from "../world/small-site.js";
import type { Stage } from "../world/stage.js";
import { leaders } from "../world/world-checks.js";
import { Ledger } from "./ledger.js";
import { Port } from "./ports.js";

/** Longer than a tenant's time per turn, so that even a short entry is sometimes applied over two. */
const PREEMPTION = { ms: 10, everyReads: 10 } as const;
/** The log is short, so that a replica that was away needs a snapshot. */
const RAFT = { tickMs: 50, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 16 };
const FLAGS = { "etcd.address": "0.0.0.0:2379", "kept.ms": 1_000, "sessions.idle-ms": 60_000 };
const NAMES = ["a", "a-b", "c"];

/** `gentle`: only what must fail no write. `healed`: clients are patient, and watchers stay. */
type Phase = "gentle" | "chaos" | "healed";

export interface KeyspaceSite extends SmallSite {
  readonly ledgers: readonly Ledger[];
  /** Of all lives of all stores. */
  readonly ports: readonly Port[];
  /** The clients'. */
  readonly scheduler: Scheduler;
  phase: Phase;
}

/** `readMs`: what each look at its clock costs a store. */
export async function startKeyspaceSite(stage: Stage, readMs: number): Promise<KeyspaceSite> {
  const { queue, random } = stage;
  const names = NAMES.slice(0, random.between(2, 3));
  const reborn = random.pick(names);
  const ports: Port[] = [];
  const equip: StoreSetting["equip"] = (store, life) => ({
    env: readMs === 0 ? life.env : { ...life.env, clock: busyClock(store, life, readMs) },
    openEtcdPort(address, authenticator) {
      const port = new Port(store.node, life, authenticator, names);
      ports.push(port);
      return Promise.resolve({ address, close: (graceMs) => port.close(graceMs) });
    },
  });
  const [storeCount, compareMs] = [random.between(4, 5), random.pick([0, 2_000])];
  const site = await startSmallSite(stage, { storeCount, compareMs, raft: RAFT, flags: FLAGS, equip, limitMs: 30_000 });
  const { scheduler } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  const ledgers = names.map((name) => new Ledger(name, name === reborn));
  return { ...site, ledgers, ports, scheduler, phase: "gentle" };
}

/** It goes on within a turn, so slices of work end. The store then stands still until the world has caught up with it. */
function busyClock(store: SimStore, { env: { clock }, isOver }: Life, readMs: number): Clock {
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
export function regionOf({ stores }: SmallSite, name: string): RegionHandle | undefined {
  return leaders(stores()).find(({ descriptor: { start, end } }) => keyspaceAt(start, end) === name);
}

/** One that a client can connect to. */
export const drawPort = ({ ports, pickAny }: KeyspaceSite): Port | undefined =>
  pickAny(ports.filter(({ isOpen }) => isOpen));
