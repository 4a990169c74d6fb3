/** Waits until the operator has done what a command has asked of it. */
import { RheaError } from "@rhea/common";
import { isTransient } from "../commands/context.js";
import { startProgress } from "../diagnostics.js";
import { findRheaCluster, type FoundCluster } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

const POLL_MS = 1_000;

interface Job {
  /** Such as "the restart". */
  readonly what: string;
  readonly timeoutMs: number;
  isDone(cluster: FoundCluster): Promise<boolean>;
}

export const readyOf = ({ status }: FoundCluster) => status.conditions?.find(({ type }) => type === "Ready");

/** Throws DEADLINE_EXCEEDED, and OPERATION_REFUSED while the operator takes no action. The request stays in force. */
export async function waitForJob(context: PluginContext, name: string, job: Job): Promise<void> {
  const { kube, cli } = context;
  const progress = startProgress(context);
  const untilMs = cli.now() + job.timeoutMs;
  try {
    for (let state = "its status is unknown"; ;) {
      try {
        const cluster = await findRheaCluster(kube, name);
        if (await job.isDone(cluster)) return;
        const { mode = "Reconcile", suspend } = cluster.object.spec;
        const obstacle = suspend === true ? "spec.suspend is true" : mode !== "Reconcile" && `spec.mode is ${mode}`;
        if (obstacle) throw new RheaError("OPERATION_REFUSED", `${job.what} is requested, but waits while ${obstacle}`);
        state = readyOf(cluster)?.message ?? state;
      } catch (thrown) {
        if (!isTransient(RheaError.from(thrown))) throw thrown;
      }
      if (cli.now() >= untilMs)
        throw new RheaError(
          "DEADLINE_EXCEEDED",
          `${job.what} has not finished within --wait, and goes on: ${state}; see kubectl rhea explain ${name}`,
        );
      progress.show(`waiting for ${job.what}: ${state}`);
      await cli.sleep(POLL_MS);
    }
  } finally {
    progress.clear();
  }
}
