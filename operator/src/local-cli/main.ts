import { RheaError } from "@rhea/common";
import type { MainContext } from "@rhea/common/env-node";
import { inspectLocalCluster, renderStatus, resetLocalCluster, stopLocalCluster } from "../platforms/process/index.js";
import { addressesLine } from "./addresses.js";
import { bindingProblem } from "./binding.js";
import { parseOptions, type Installation, type Options } from "./command.js";
import { confirm } from "./confirm.js";
import { runEphemeral } from "./ephemeral/run.js";
import { runCluster } from "./run.js";
import { removeDeadLink, runThrowaway } from "./throwaway.js";

/** The main function of `rhea` and `npm start`. */
export async function runLocalCli(context: MainContext, installation: Installation): Promise<void> {
  const options = parseOptions(context.argv, installation);
  if (options === undefined) return;
  if (options.dataDir === installation.defaultDataDir) removeDeadLink(options.dataDir);
  if (options.status === true) return showStatus(options, installation);
  if (options.stop === true) return stop(options, installation);
  if (options.reset === true) return reset(options, installation);
  const problem = await bindingProblem(installation);
  const engine = problem === undefined ? undefined : "memory";
  if (options.ephemeral === true) process.exit(await runEphemeral(options, installation, context, engine));
  if (problem !== undefined) return runThrowaway(options, installation, context.shutdown, problem);
  return runCluster(options, installation, context.shutdown);
}

async function showStatus({ dataDir, json }: Options, { commands, programs }: Installation): Promise<void> {
  const found = await inspectLocalCluster(dataDir, commands, programs);
  if (found === undefined)
    throw new RheaError("NOT_FOUND", `${dataDir}: no cluster was ever started here: run ${commands.start}`);
  const { status, operatorPid } = found;
  if (json === true) {
    process.stdout.write(addressesLine(status));
    return;
  }
  const operator = operatorPid === undefined ? "no operator is running" : `operator: process ${operatorPid}`;
  process.stdout.write(
    [...renderStatus(status, process.cwd()), "", `${operator}; data in ${status.dataDir}`, ""].join("\n"),
  );
}

async function stop({ dataDir }: Options, { commands }: Installation): Promise<void> {
  const count = await stopLocalCluster(dataDir, (line) => process.stdout.write(`${line}\n`), commands);
  process.stdout.write(
    count === 0 ? `nothing is running in ${dataDir}\n` : `stopped ${count} processes; data is kept in ${dataDir}\n`,
  );
}

async function reset({ dataDir, yes }: Options, { commands }: Installation): Promise<void> {
  if (yes !== true && !(await confirmDeletion(dataDir))) {
    process.stdout.write("nothing was deleted\n");
    return;
  }
  const outcome = await resetLocalCluster(dataDir, (line) => process.stdout.write(`${line}\n`), commands);
  const lines = {
    absent: `there is no ${dataDir}`,
    deleted: `deleted ${dataDir}`,
    "others-kept": `deleted the cluster in ${dataDir}; the other files there are kept`,
  };
  process.stdout.write(`${lines[outcome]}\n`);
}

function confirmDeletion(dataDir: string): Promise<boolean> {
  if (!process.stdin.isTTY)
    throw new RheaError("INVALID_ARGUMENT", "--reset asks for confirmation; without a terminal, pass --yes");
  return confirm(`Stop the cluster and delete its data in ${dataDir}? [y/N] `, process.stdin, process.stdout);
}
