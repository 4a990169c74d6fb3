/** `recover NAME`: runs `rheactl recover` through the tunnel, and waits for the operator to replace the lost stores. */
import { claimName } from "@rhea/common/kubernetes";
import type { Command } from "commander";
import { RheaError } from "@rhea/common";
import { RESOURCES } from "@rhea/operator/kube";
import { explicitFlags } from "../commands/explicit-flags.js";
import { isTransient } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { parseOptions, type RecoverOptions } from "../commands/recover.js";
import { startProgress } from "../diagnostics.js";
import { findRheaCluster, type FoundCluster } from "./cluster-objects.js";
import { connectCluster } from "./connection.js";
import type { PluginContext } from "./context.js";
import { reportQuorum } from "./quorum-report.js";
import { resetPdIfLost, type ResetPdOptions } from "./reset-pd.js";

const POLL_MS = 1_000;

/**
 * Returns the exit code. A script that passes no flag gets only a report, which needs no more than read access to the
 * RheaCluster.
 */
export async function recoverCluster(
  context: PluginContext,
  name: string,
  options: RecoverOptions & ResetPdOptions,
  command: Command,
): Promise<number> {
  const { kube, cli, output } = context;
  const flags = explicitFlags(command).filter((flag) => !flag.startsWith("--output="));
  if (flags.length === 0 && !(cli.isTerminal && output === "table")) {
    await reportQuorum(context, name);
    return 0;
  }
  // A mistyped flag must fail before PD is reset.
  if (options.abort === true && options.resetPd === true)
    throw new RheaError("INVALID_ARGUMENT", "--abort cannot be combined with --reset-pd");
  parseOptions(options);
  durationMs(options.wait, "--wait", { minMs: 0 });
  const cluster = await findRheaCluster(kube, name);
  if (cluster.object.spec.suspend === true)
    throw new RheaError("OPERATION_REFUSED", `cluster ${name} is suspended: set spec.suspend to false first`);
  if (options.abort !== true) await resetPdIfLost(context, cluster, options);
  const untilReady = (timeoutMs: number) => waitForOperator(context, name, timeoutMs);
  const isVolumeGone = (store: string) => isClaimMissing(context, cluster, store);
  const commandLine = ["kubectl", "rhea", "recover", name, ...explicitFlags(command.parent), ...explicitFlags(command)];
  // Lost and restarting stores refuse connections all the time, and the plan names those that stay silent.
  const connection = await connectCluster(
    { ...context, cli: { ...cli, untilReady, isVolumeGone, commandLine } },
    name,
    {
      expectsStoresDown: true,
    },
  );
  return connection
    .run(["recover", ...flags.filter((flag) => flag !== "--reset-pd")])
    .finally(() => connection.close());
}

/** Whether a store's data claim is gone. False for a store that the operator did not create, which never had one. */
async function isClaimMissing(
  { kube }: PluginContext,
  { name, namespace }: FoundCluster,
  store: string,
): Promise<boolean> {
  if (!store.startsWith(`${name}-store-`)) return false;
  const claim = { namespace, name: claimName(store, "data") };
  return (await kube.client.find(RESOURCES.persistentVolumeClaims, claim)) === undefined;
}

/** Returns the final state in words. */
async function waitForOperator(context: PluginContext, name: string, timeoutMs: number): Promise<string> {
  const { kube, cli } = context;
  const progress = startProgress(context);
  try {
    for (const untilMs = cli.now() + timeoutMs; ;) {
      const cluster = await findRheaCluster(kube, name).catch((error: unknown) => {
        if (!isTransient(RheaError.from(error))) throw error;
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
      await cli.sleep(POLL_MS);
    }
  } finally {
    progress.clear();
  }
}
