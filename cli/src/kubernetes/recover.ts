/** `recover NAME`: runs `rheactl recover` through the tunnel, and waits for the operator to replace the lost stores. */
import type { Command } from "commander";
import { RheaError } from "@rhea/common";
import { rheaContainerStatus } from "@rhea/operator/kube";
import { mayPass } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { parseOptions, type RecoverOptions } from "../commands/recover.js";
import { startProgress } from "../notes.js";
import { findRheaCluster, listPods, type FoundCluster } from "./cluster-objects.js";
import { connectCluster } from "./connection.js";
import type { PluginContext } from "./context.js";
import { reportQuorum } from "./quorum-report.js";
import { resetPdIfLost, type ResetPdOptions } from "./reset-pd.js";

const POLL_MS = 1_000;

/** Returns the exit code. A script that passes no flag gets only a report, which needs no more than read access to the RheaCluster. */
export async function recoverCluster(
  context: PluginContext,
  name: string,
  options: RecoverOptions & ResetPdOptions,
  command: Command,
): Promise<number> {
  const { kube, cli, output } = context;
  const flags = givenFlags(command);
  if (flags.length === 0 && !(cli.isTerminal && output === "table")) {
    await reportQuorum(context, name);
    return 0;
  }
  // A mistyped flag must fail before PD is reset.
  parseOptions(options);
  durationMs(options.wait, "--wait", { minMs: 0 });
  const cluster = await findRheaCluster(kube, name);
  if (cluster.object.spec.suspend === true)
    throw new RheaError("OPERATION_REFUSED", `cluster ${name} is suspended: set spec.suspend to false first`);
  if (options.yes === true && options.dryRun !== true && options.lost === undefined)
    await requireSurvivorsRunning(context, cluster);
  await resetPdIfLost(context, cluster, options);
  const untilReady = (timeoutMs: number) => waitForOperator(context, name, timeoutMs);
  // Lost and restarting stores refuse connections all the time, and the plan names those that stay silent.
  const connection = await connectCluster({ ...context, cli: { ...cli, untilReady } }, name, {
    expectsStoresDown: true,
  });
  return connection
    .run(["recover", ...flags.filter((flag) => flag !== "--reset-pd")])
    .finally(() => connection.close());
}

function givenFlags(command: Command): string[] {
  return command.options.flatMap((option) => {
    const key = option.attributeName();
    if (key === "output" || command.getOptionValueSource(key) !== "cli") return [];
    return option.isBoolean() ? `--${option.name()}` : `--${option.name()}=${String(command.getOptionValue(key))}`;
  });
}

/** The operator deletes the volume of a store that is declared lost, which must not happen unasked to one that is only starting. */
async function requireSurvivorsRunning({ kube }: PluginContext, cluster: FoundCluster): Promise<void> {
  const running = (await listPods(kube, cluster))
    .filter((pod) => rheaContainerStatus(pod)?.state?.running !== undefined)
    .map(({ metadata }) => metadata?.name);
  const { stores = [], pd } = cluster.status;
  const stopped = stores
    .filter(({ name, state }) => state !== "Dead" && state !== "Removed" && !running.includes(name))
    .filter(({ id }) => id !== undefined || pd?.ready !== true) // a replacement that has not registered holds no data
    .map(({ name }) => name);
  if (stopped.length === 0) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    `cannot recover: these stores are not running, but may still have their data: ${stopped.join(", ")}; wait for them, or name all lost stores with --lost`,
  );
}

/** Returns the final state in words. */
async function waitForOperator(context: PluginContext, name: string, timeoutMs: number): Promise<string> {
  const { kube, cli } = context;
  const progress = startProgress(context);
  try {
    for (const untilMs = cli.now() + timeoutMs; ; await cli.sleep(POLL_MS)) {
      const cluster = await findRheaCluster(kube, name).catch((error: unknown) => {
        if (!mayPass(RheaError.from(error))) throw error;
        return undefined;
      });
      const ready = cluster?.status.conditions?.find(({ type }) => type === "Ready");
      if (ready?.status === "True") return `RheaCluster ${name} is Ready`;
      const mode = cluster?.object.spec.mode ?? "Reconcile";
      if (mode !== "Reconcile") return `all regions serve, but no store is replaced while spec.mode is ${mode}`;
      const state = ready?.message ?? "its status is unknown";
      if (cli.now() >= untilMs)
        throw new RheaError(
          "DEADLINE_EXCEEDED",
          `the recovery is done, but ${name} is not Ready after --wait: ${state}; see kubectl rhea explain ${name}`,
        );
      progress.show(`all regions serve; waiting for the operator: ${state}`);
    }
  } finally {
    progress.clear();
  }
}
