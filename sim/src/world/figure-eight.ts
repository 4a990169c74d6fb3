/**
 * Reproduces figure 8 of the raft paper on one group. A leader is isolated before it replicates its term's first entry,
 * and so is the next. The first returns, wins, replicates its old entry, and is isolated as it applies that entry. Then
 * the second returns. One store is isolated at a time, and the timing varies.
 *
 * The second leader may then overwrite the old entry, so a leader that commits an earlier term's entry by counting
 * replicas loses committed data. This file only injects the faults. The caller must report every election and commit to
 * it, and `ConsensusChecker` detects the loss.
 */
import type { RangeMs, SimContext } from "./context.js";

/** What differs between the kinds of simulations. */
export interface Timing {
  /** If nobody is elected or nothing old committed for this long, the scenario is over. */
  readonly waitLimitMs: number;
  /** From the last election to the end of the scenario. */
  readonly stayMs: RangeMs;
}

type ScenarioContext = SimContext & { readonly stores: () => readonly { readonly node: string }[] };

/** When the winner of each election is isolated: at once, when it commits an earlier term's entry, or never. */
const STEPS = ["atOnce", "atOnce", "atOldCommit", "stays"] as const;

/** Runs scenarios, one at a time. */
export class FigureEight {
  readonly #context: ScenarioContext;
  readonly #timing: Timing;
  #scenario: { readonly groupId: number; step: number } | undefined;
  /** Reconnects the store that is isolated now. */
  #free: (() => void) | undefined;
  /** The winner whose commit of an old entry is awaited. */
  #awaited: { readonly node: string; readonly term: number } | undefined;

  constructor(context: ScenarioContext, timing: Timing) {
    this.#context = context;
    this.#timing = timing;
  }

  get isRunning(): boolean {
    return this.#scenario !== undefined;
  }

  /** Begins with the group's present leader isolated. */
  begin(groupId: number, leader: string): void {
    this.end();
    this.#scenario = { groupId, step: 0 };
    this.#isolate(leader);
    this.#onStepTimeout(this.#timing.waitLimitMs, () => this.end());
  }

  onLeader(node: string, groupId: number, term: number): void {
    const scenario = this.#scenario;
    if (scenario?.groupId !== groupId) return;
    const { random, count } = this.#context;
    const { waitLimitMs, stayMs } = this.#timing;
    const act = random.chance(0.1) ? random.pick(STEPS) : (STEPS[scenario.step] ?? "stays");
    scenario.step++;
    count(`figureEight${scenario.step}`);
    const isDelayed = act === "atOnce" && !random.chance(0.85);
    const delayMs = isDelayed ? random.fraction() ** 2 * 30 : 0;
    if (act === "stays") this.#onStepTimeout(random.between(...stayMs), () => this.end());
    else if (act === "atOldCommit") this.#awaited = { node, term };
    else if (isDelayed) this.#onStepTimeout(delayMs, () => this.#isolate(node));
    else this.#isolate(node);
    this.#onStepTimeout(waitLimitMs, () => this.end());
  }

  /** Entries of `firstTerm` and later were committed there. */
  onCommitted(node: string, groupId: number, firstTerm: number): void {
    if (groupId !== this.#scenario?.groupId || node !== this.#awaited?.node || firstTerm >= this.#awaited.term) return;
    this.#context.count("cutAtOldCommit");
    this.#isolate(node);
  }

  end(): void {
    this.#free?.();
    this.#free = undefined;
    this.#awaited = undefined;
    this.#scenario = undefined;
  }

  /** Runs `act` after the delay, unless there has been another election or the scenario has ended. */
  #onStepTimeout(delayMs: number, act: () => void): void {
    const [scenario, step] = [this.#scenario, this.#scenario?.step];
    this.#context.queue.plan(delayMs, () => {
      if (this.#scenario === scenario && scenario?.step === step) act();
    });
  }

  #isolate(node: string): void {
    const freeFormer = this.#free;
    const nodes = this.#context.stores().map((store) => store.node);
    this.#awaited = undefined;
    this.#free = this.#context.partitions.isolate(node, nodes);
    freeFormer?.();
  }
}
