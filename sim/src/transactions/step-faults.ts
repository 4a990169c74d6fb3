/**
 * Faults on the calls that carry the steps of two-phase commit between stores. Random faults seldom hit those few
 * milliseconds. At most one fault is planned at a time. It waits for a suitable step at a moment when all stores are
 * up.
 */
import { RheaError, sleep, toLatin1, type Environment } from "@rhea/common";
import { TxnOp, TxnStepKind, type Command } from "@rhea/proto";
import { regionsOf } from "../merges/merge-context.js";
import { attempt } from "../world/admin-faults.js";
import { mayTakeDown } from "../world/sim-cluster.js";
import type { SimStore } from "../world/sim-store.js";
import type { SmallCluster } from "../world/small-cluster.js";
import { interceptSteps } from "./intercept-steps.js";

const { TXN_PREPARE, TXN_RESOLVE } = TxnStepKind;

/** The step that each fault waits for. */
export const STEP_FAULTS = {
  crashAfterPrepare: TXN_PREPARE,
  crashBeforeResolve: TXN_RESOLVE,
  /** The coordinator is alive, but so slow that the participant asks for the outcome. */
  slowPrepare: TXN_PREPARE,
  /** The same, while the coordinator loses its leadership and regains it. */
  leaderReturns: TXN_PREPARE,
} as const;
type StepFault = keyof typeof STEP_FAULTS;

/** Longer than a participant's leader waits before it asks for the outcome of a prepared write (an intent). */
const STALL_MS = 2_300;
/** Time for a coordinator that wrongly goes on without its resolve to commit the next step. */
const CRASH_DELAY_MS = 60;

export class StepFaults {
  #cluster: SmallCluster | undefined;
  #planned: StepFault | undefined;
  /** By attempt id: how much later all its steps are delivered again. 0: never. */
  readonly #replayDelays = new Map<string, number>();
  /** By attempt id. A stall outlasts the timeout of a step, so it also holds the responses to its retries. */
  readonly #stalls = new Map<string, Promise<void>>();

  /** From now on some steps are also delayed or duplicated, or lose their response. */
  start(cluster: SmallCluster): void {
    this.#cluster = cluster;
  }

  stop(): void {
    this.#cluster = undefined;
  }

  /** Hits the next step of one fault's kind. Consecutive seeds take the faults in turn. */
  plan(seed: number): void {
    const faults = Object.keys(STEP_FAULTS) as StepFault[];
    this.#planned = faults[seed % faults.length];
  }

  /** Returns a store's environment with these faults in its network. */
  wrap(store: SimStore, env: Environment): Environment {
    return { ...env, net: interceptSteps(env.net, (step, send) => this.#deliver(store, env, step, send)) };
  }

  async #deliver<T>(
    sender: SimStore,
    { scheduler }: Environment,
    { txn, entries }: Command,
    send: () => Promise<T>,
  ): Promise<T> {
    const cluster = this.#cluster;
    if (cluster === undefined || txn === null) return send();
    const { random, count } = cluster;
    // `slowPrepare` needs a transaction that can still commit after the stall. One with conditions would find them
    // outdated, so the fault waits for a procedure call, which has none.
    const isOfProcedure = !txn.sharesReads && entries.every(({ ops }) => ops === TxnOp.TXN_GET);
    const isSuitable = this.#planned !== "slowPrepare" || isOfProcedure;
    const fault =
      this.#planned && STEP_FAULTS[this.#planned] === txn.kind && isSuitable && mayTakeDown(cluster)
        ? this.#planned
        : undefined;
    if (fault !== undefined) {
      this.#planned = undefined;
      count(fault);
    }
    this.#maybeReplay(cluster, txn.id, send);
    // Resolving a read-only or aborted attempt has no tokens, and nothing to lose.
    if (fault === "crashBeforeResolve" && txn.tokens.length === 0) this.#planned = fault;
    else if (fault === "crashBeforeResolve") await crash(cluster, sender, CRASH_DELAY_MS);
    if (random.chance(0.1)) await sleep(scheduler, random.between(10, 80));
    const response = await send();
    if (fault === "crashAfterPrepare") await crash(cluster, sender);
    if (fault === "leaderReturns") transferAndReturn(cluster, sender, toLatin1(txn.primaryKey));
    if (fault === "slowPrepare" || fault === "leaderReturns") this.#stalls.set(txn.id, sleep(scheduler, STALL_MS));
    if (txn.kind === TXN_PREPARE) await this.#stalls.get(txn.id);
    if (!random.chance(0.03)) return response;
    count("stepResponseLost");
    throw new RheaError("UNAVAILABLE", "the response was lost");
  }

  /**
   * The duplicates keep their order, so a late prepare locks its keys again and a late resolve then finds those
   * intents.
   */
  #maybeReplay({ random, queue, count }: SmallCluster, id: string, send: () => Promise<unknown>): void {
    const delayMs = this.#replayDelays.get(id) ?? (random.chance(0.15) ? random.between(5, 500) : 0);
    this.#replayDelays.set(id, delayMs);
    if (delayMs === 0) return;
    count("stepReplayed");
    queue.plan(delayMs, () => void send().catch(() => count("replayFailed")));
  }
}

/** Never settles, because its caller's process ends. */
function crash({ queue }: SmallCluster, store: SimStore, delayMs = 0): Promise<never> {
  queue.plan(delayMs, () => {
    store.crash();
    store.startLater(20, 400);
  });
  return new Promise(() => undefined);
}

function transferAndReturn(cluster: SmallCluster, leader: SimStore, key: string): void {
  const region = regionsOf(cluster).findLast(({ start }) => start <= key);
  const other = region?.peers.find(({ storeId }) => storeId !== leader.storeId);
  if (region === undefined || other === undefined) return;
  const { regionId } = region;
  const transferTo = (storeId: number): void =>
    attempt(cluster, "transfer", cluster.admin.addOperation({ kind: "transfer-leader", regionId, storeId }));
  transferTo(other.storeId);
  cluster.queue.plan(STALL_MS - 200, () => transferTo(leader.storeId));
}
