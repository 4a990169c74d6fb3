/** Polls PD and the stores for sizes, elections, memory and disk usage. */
import { execFile } from "node:child_process";
import type { ProcessRow } from "@rhea/operator/env-node";
import { StepKind, type Operation } from "@rhea/proto";
import type { LocalSubject } from "../kv/subject.js";
import { residentBytes } from "../processes.js";
import { MIB } from "./rows.js";

const POLL_TIMEOUT_MS = 5_000;

export const sum = (values: Iterable<number>): number => [...values].reduce((total, value) => total + value, 0);

export const storesOf = ({ cluster }: LocalSubject): ProcessRow[] =>
  cluster.status().processes.filter(({ role, pid }) => role === "store" && pid !== undefined);

/** `du` fails if a file is deleted meanwhile, but still prints the total. */
export function diskMiB(path: string): Promise<number> {
  return new Promise((resolve) => execFile("du", ["-sk", path], (_, stdout) => resolve(parseInt(stdout) / 1024)));
}

/** Returns NaN if the store does not respond. */
async function readMetric({ statusAddress }: ProcessRow, name: string): Promise<number> {
  const page = await fetch(`http://${statusAddress}/metrics`, { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) })
    .then((response) => response.text())
    .catch(String);
  return Number(new RegExp(`^rhea_store_${name}\\b.* (\\S+)$`, "m").exec(page)?.[1]);
}

/** All figures but `regionsMiB` cover the time since the first poll. */
export class Monitor {
  /** The size of each region, as PD last reported it. */
  regionsMiB: readonly number[] = [];
  largestRegionMiB = 0;
  peakAnonymousMiB = 0;
  /** New leaders that neither a new region nor a transfer by PD explains. */
  elections = 0;
  #electionsAtStart: number | undefined;
  readonly #subject: LocalSubject;
  readonly #winsByPid = new Map<number, number>();
  readonly #regionIds = new Set<number>();
  readonly #operations = new Map<number, Operation>();

  constructor(subject: LocalSubject) {
    this.#subject = subject;
  }

  get splitTimeouts(): number {
    return [...this.#operations.values()].filter(
      ({ state, steps, currentStep }) => state === "timed-out" && steps[currentStep]?.kind === StepKind.SPLIT,
    ).length;
  }

  anonymousMiB(): number[] {
    const all = storesOf(this.#subject).map(({ pid = 0 }) => (residentBytes(pid, "anonymous") ?? 0) / MIB);
    this.peakAnonymousMiB = Math.max(this.peakAnonymousMiB, ...all);
    return all;
  }

  /** Reads the stores before PD, so that PD knows the cause of every new leader that is counted. */
  async poll(): Promise<void> {
    const { admin } = this.#subject.client;
    this.anonymousMiB();
    for (const store of storesOf(this.#subject)) {
      const wins = await readMetric(store, "elections_won_total");
      if (wins > 0) this.#winsByPid.set(store.pid ?? 0, wins);
    }
    for (const one of await admin.operations({ includeFinished: true })) this.#operations.set(one.operationId, one);
    const { health } = await admin.regions({ withHealth: true });
    for (const { regionId } of health) this.#regionIds.add(regionId);
    this.regionsMiB = health.map(({ approximateSize }) => approximateSize / MIB);
    this.largestRegionMiB = Math.max(this.largestRegionMiB, ...this.regionsMiB);
    const explained = this.#regionIds.size + sum([...this.#operations.values()].map(newLeadersOf));
    const unexplained = sum(this.#winsByPid.values()) - explained;
    this.#electionsAtStart ??= Math.max(0, unexplained);
    this.elections = Math.max(this.elections, unexplained - this.#electionsAtStart);
  }
}

/** Assumes that a running operation has taken effect. The children of a finished split are counted as regions. */
function newLeadersOf({ state, steps, currentStep }: Operation): number {
  const begun = ["running", "succeeded"].includes(state) ? steps : steps.slice(0, currentStep);
  const splits = state === "running" ? steps.filter(({ kind }) => kind === StepKind.SPLIT) : [];
  const transfers = begun.filter(({ kind }) => kind === StepKind.TRANSFER_LEADER);
  return transfers.length + sum(splits.map(({ furtherChildren }) => 1 + furtherChildren.length));
}
