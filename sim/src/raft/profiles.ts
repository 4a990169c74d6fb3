/** Derives a raft simulation's parameters from its seed: sizes, timeouts and fault weights. */
import type { SimRandom } from "@rhea/testkit";
import type { RangeMs } from "../world/context.js";
import type { Workload } from "./raft-clients.js";
import type { FaultWeights } from "./raft-nemesis.js";
import type { ProcessParams } from "./raft-process.js";

/** What a simulation is mostly about; a seed takes one of them. */
export const PROFILES = [
  "mixed",
  "terms",
  "figureEight",
  "reads",
  "members",
  "joint",
  "snapshots",
  "disks",
  "crashes",
] as const;
export type Profile = (typeof PROFILES)[number];

/** The parameters of one simulation. */
export interface SimulationParams {
  readonly profile: Profile;
  readonly hosts: number;
  readonly groups: number;
  readonly replicas: number;
  readonly chaosMs: number;
  readonly faultIntervalMs: RangeMs;
  readonly weights: FaultWeights;
  /** Whether figure 8 is run repeatedly. */
  readonly scenarios: boolean;
  /** Chance that a new leader is cut off at once. */
  readonly isolateNewLeaderRatio: number;
  /** Chance that a new leader loses power before its disk has what it just said. */
  readonly crashNewLeaderRatio: number;
  readonly stragglerRatio: number;
  /** Chance that a store loses power between the install record of a snapshot and its installation. */
  readonly crashAtInstallRatio: number;
  readonly process: ProcessParams;
  readonly clients: Workload;
}

const NETWORK: FaultWeights = { isolate: 2, isolateLeader: 2, halves: 2, oneWay: 2, partial: 2, reset: 2, loss: 3 };
const PROCESS: FaultWeights = { crash: 3, kill: 2, killLeader: 2, pause: 2, clockJump: 1, move: 1 };
const MEMBERS: FaultWeights = { addLearner: 3, promote: 4, remove: 2, change: 3, transfer: 2, transferCut: 1 };
const DISKS: FaultWeights = { slowDisk: 2, diskError: 2 };
const DISK_DAMAGE: FaultWeights = { flipBit: 2, loseDisk: 1, oldImage: 2 };

const FAULT_INTERVALS: readonly RangeMs[] = [
  [5, 120],
  [10, 250],
  [20, 500],
];

const HOSTS: Partial<Record<Profile, readonly number[]>> = {
  figureEight: [3, 3, 5],
  reads: [3, 5, 5, 5],
  members: [3, 4, 5, 5, 6, 7],
  joint: [5, 6],
  disks: [3, 4, 5],
};

const FIVE_REPLICAS: Partial<Record<Profile, number>> = { reads: 0.9, members: 0.2, joint: 0 };

const WEIGHTS: Record<Profile, FaultWeights> = {
  mixed: { ...NETWORK, ...PROCESS, ...MEMBERS, ...DISKS, ...DISK_DAMAGE, powerFailure: 1, restartAll: 1 },
  terms: { ...NETWORK, kill: 1, killLeader: 2, transfer: 2 },
  figureEight: { loss: 1, transfer: 1 },
  reads: { ...NETWORK, minority: 9, isolateLeader: 4, transfer: 3, transferCut: 2, pause: 2, killLeader: 2 },
  members: {
    ...MEMBERS,
    addLearner: 6,
    learnersOnly: 5,
    isolate: 1,
    isolateLeader: 2,
    killLeader: 2,
    crash: 1,
    loss: 1,
    halves: 1,
  },
  joint: { change: 6, addLearner: 5, learnersOnly: 6, loss: 1, killLeader: 1, transfer: 1 },
  snapshots: { ...MEMBERS, isolate: 4, crash: 4, kill: 2, slowDisk: 2, reset: 2, loss: 1 },
  disks: { flipBit: 6, loseDisk: 2, oldImage: 4, ...DISKS, crash: 3, powerFailure: 1, restartAll: 1, transfer: 1 },
  crashes: { crash: 5, powerFailure: 4, killLeader: 3, loss: 2, slowDisk: 2, isolateLeader: 2, move: 1, reset: 1 },
};

/** Picks random parameters for a simulation. */
export function randomParams(random: SimRandom, wanted: Profile | undefined): SimulationParams {
  // Drawn even if unused, so that naming a seed's own profile replays the same run.
  const drawn = random.pick(PROFILES);
  const profile = wanted ?? drawn;
  const hosts = random.pick(HOSTS[profile] ?? [3, 3, 4, 4, 5, 5, 6, 7]);
  const replicas = hosts >= 5 && random.chance(FIVE_REPLICAS[profile] ?? 0.5) ? 5 : 3;
  const hasLeaderChurn = profile === "terms" || profile === "reads" || random.chance(0.15);
  const compactsLogs = profile === "snapshots" || random.chance(0.5);
  return {
    profile,
    hosts,
    replicas,
    groups: profile === "figureEight" || profile === "joint" ? 1 : random.pick([1, 1, 2, 3]),
    chaosMs: random.between(1_500, 3_000),
    faultIntervalMs:
      profile === "figureEight"
        ? [200, 900]
        : profile === "disks" || profile === "joint"
          ? [40, 400]
          : random.pick(FAULT_INTERVALS),
    weights: WEIGHTS[profile],
    scenarios: profile === "figureEight",
    isolateNewLeaderRatio: hasLeaderChurn && profile !== "figureEight" ? random.fraction() * 0.6 : 0,
    crashNewLeaderRatio: profile === "crashes" ? 0.5 : 0.02,
    crashAtInstallRatio: profile === "snapshots" ? 0.4 : 0.05,
    stragglerRatio: random.chance(0.5) ? 0.5 : 0,
    process: {
      limits: {
        tickMs: random.pick([10, 15, 20]),
        electionTicks: random.between(6, 10),
        heartbeatTicks: random.pick([1, 2]),
        maxMessageBytes: random.pick([1, 1, 200, 4096, 1 << 20]),
        maxInflightMessages: random.pick([2, 8, 256]),
        maxLogEntries: compactsLogs ? random.pick([4, 10, 30]) : 100_000,
      },
      segmentBytes: random.pick([2_000, 8_000, 1 << 20]),
      cacheBytes: random.pick([0, 2_000, 1 << 20]),
      slowApplyRatio: random.chance(0.3) ? 0.2 : 0,
      persistMs: random.pick([
        [1, 10],
        [10, 200],
        [200, 1_500],
      ]),
      driftRatio: profile === "reads" ? 0.1 : random.pick([0, 0.01, 0.1]),
    },
    clients: {
      clients: random.between(3, 6),
      keysPerGroup: random.pick([1, 2, 4]),
      pauseMs: profile === "reads" ? 12 : random.pick([10, 25, 60]),
      readRatio: profile === "reads" ? 0.7 : random.pick([0.2, 0.4]),
    },
  };
}
