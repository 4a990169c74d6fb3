/**
 * Drives a region merge to commit or rollback, on the target's leader. It has no durable state: a new leader resumes
 * from the replicated merge state.
 *
 * Each round polls all stores of the source, and `nextStep` decides from their responses. The commit needs every
 * replica, not a quorum, because each store merges its own two replicas. An abort has three steps: the target logs
 * `refuse`, the source unfreezes, and the target logs `release`. Apply rejects a late or repeated command, so any step
 * may be retried.
 */
import { RheaError, sleep } from "@rhea/common";
import { CommandKind, MergeMethods, MergeOrder, type MergeStepResponse } from "@rhea/proto";
import type { MergeAttempt } from "../format/merge-state.js";
import { attemptToProto } from "../format/merge-record.js";
import type { Region } from "../region/region.js";
import { handleStep } from "./merge-service.js";
import { propose, type MergeStore } from "./merge-store.js";
import { isInAttempt, nextStep } from "../region/merge/rules.js";
import { CALL_TIMEOUT, StoreCalls } from "../base/store-calls.js";

/** An attempt that is not committed after this long is rolled back. */
const TIMEOUT_MS = 2_500;
const PAUSE_MS = { first: 2, reserved: 50, refused: 500 } as const;
const COMMANDS = {
  commit: CommandKind.CMD_MERGE_COMMIT,
  refuse: CommandKind.CMD_MERGE_REFUSE,
  release: CommandKind.CMD_MERGE_RELEASE,
} as const;

/** Resolves when the attempt is over, or this peer leads no more; with the reason, if it was refused here. */
export async function drive(store: MergeStore, target: Region, merge: MergeAttempt): Promise<string | undefined> {
  const { clock, scheduler, logger } = store.options.env;
  const fields = { regionId: target.regionId, sourceId: merge.source.regionId };
  const untilMs = clock.monotonicMs() + TIMEOUT_MS;
  const calls = new StoreCalls(store.options);
  const isOpen = (): boolean => !store.isClosing() && target.isLeader && isInAttempt(target.mergeState, merge);
  const stateNow = () => (target.mergeState?.state === "refused" ? "refused" : "reserved");
  // MERGE_LOOK only polls the state, and MERGE_THAW unfreezes the source.
  let order: MergeOrder = MergeOrder.MERGE_LOOK;
  let why: string | undefined;
  try {
    for (let pauseMs: number = PAUSE_MS.first; isOpen(); pauseMs = Math.min(2 * pauseMs, PAUSE_MS[stateNow()])) {
      // Use only applied state: the source may unfreeze only after the abort has committed.
      if (stateNow() === "refused") order = MergeOrder.MERGE_THAW;
      const responses = await queryAll(store, calls, merge, order);
      if (!isOpen()) break;
      const step = nextStep(stateNow(), responses, clock.monotonicMs() >= untilMs);
      if (step.kind === "query") {
        if (step.order === order) await sleep(scheduler, pauseMs);
        order = step.order;
        continue;
      }
      if (step.kind === "refuse") logger.log("info", `a merge is taken back: ${(why = step.why)}`, fields);
      try {
        await propose(target, COMMANDS[step.kind], merge);
        pauseMs = PAUSE_MS.first;
      } catch (error) {
        logger.log("debug", `a step of a merge is put off: ${RheaError.from(error).message}`, fields);
        await sleep(scheduler, pauseMs);
      }
    }
    return why;
  } finally {
    calls.close();
  }
}

async function queryAll(
  store: MergeStore,
  calls: StoreCalls,
  merge: MergeAttempt,
  order: MergeOrder,
): Promise<Map<number, MergeStepResponse | undefined>> {
  const { clusterId, storeId: own } = store.options;
  const query = (storeId: number): Promise<MergeStepResponse | undefined> => {
    if (storeId === own) return handleStep(store, merge, order);
    const request = { clusterId, storeId, merge: attemptToProto(merge), order };
    return calls.tryCall(storeId, (channel) => channel.unary(MergeMethods.Step, request, CALL_TIMEOUT));
  };
  return new Map(
    await Promise.all(merge.source.peers.map(async ({ storeId }) => [storeId, await query(storeId)] as const)),
  );
}
