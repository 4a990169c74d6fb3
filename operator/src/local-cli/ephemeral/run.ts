/** `rhea --ephemeral`: a cluster that lasts as long as a command or a test run, and leaves nothing behind. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import type { MainContext } from "@rhea/common/env-node";
import {
  renderStatus,
  startLocalCluster,
  startWatchdog,
  writeFolder,
  type LocalCluster,
  type LocalStatus,
} from "../../platforms/process/index.js";
import { addressesLine } from "../addresses.js";
import type { Installation, Options } from "../command.js";
import { endOfPipe, stopRequest } from "../stop-request.js";
import { untilAdmitted, variablesOf, writeCredentials } from "./credentials.js";
import { prepare, type Setup } from "./setup.js";
import { exitCodeAfter, runUserCommand } from "./user-command.js";

const READY_TIMEOUT_MS = 120_000;

const log = (line: string): void => void process.stderr.write(`rhea: ${line}\n`);

/** Resolves with the exit code, once the processes and the data are gone. */
export async function runEphemeral(
  options: Options,
  installation: Installation,
  context: MainContext,
  engine: "memory" | undefined,
): Promise<number> {
  const { command } = options;
  // A closed terminal or pipe must not cut the orderly stop short.
  for (const output of [process.stdout, process.stderr]) output.on("error", () => undefined);
  const dataDir = mkdtempSync(join(tmpdir(), "rhea-"));
  const watchdog = startWatchdog(
    ({ message }) => log(`the watchdog failed, so a kill would leave ${dataDir}: ${message}`),
    dataDir,
  );
  /** The events of the start, which are shown only if it fails. */
  let held: string[] | undefined = [];
  let cluster: LocalCluster | undefined;
  try {
    const setup = await prepare(options, installation, dataDir);
    const stopRequested = stopRequest(command ? context.shutdown : Promise.race([context.shutdown, endOfPipe()]));
    const refusal = Promise.withResolvers<RheaError>();
    setup.team?.notes.forEach(log);
    // The events of a cluster file say which of its fields have no effect.
    if (setup.team === undefined && options.files.length > 0) held = undefined;
    cluster = await startLocalCluster({
      dataDir,
      source: setup.source,
      tls: setup.team?.tls,
      engine,
      ports: "free",
      gateway: options.gateway && setup.team?.hasGateway !== false,
      programs: installation.programs,
      commands: installation.commands,
      killOnExit: true,
      onEvent(line) {
        if (held) held.push(line);
        else log(line);
      },
      onDataRefused: (message) => refusal.resolve(new RheaError("INVALID_CONFIG", message)),
    });
    const ready = await Promise.race([untilUsable(cluster, setup), stopRequested, refusal.promise]);
    held = undefined;
    if (ready instanceof RheaError) throw ready;
    if (typeof ready === "string") return command ? exitCodeAfter(ready) : 0;
    const variables = variablesOf(ready.status, ready.credentialsDir);
    if (command) return await runUserCommand(command, { variables, umask: context.callerUmask, stopRequested });
    if (options.json === true) process.stdout.write(addressesLine(ready.status, ready.credentialsDir));
    else {
      process.stderr.write(`${renderStatus({ ...ready.status, gateway: undefined }, process.cwd()).join("\n")}\n`);
      process.stdout.write(
        Object.entries(variables)
          .map(([name, value]) => `${name}=${value}\n`)
          .join(""),
      );
    }
    await Promise.race([stopRequested, cluster.failure]);
    return 0;
  } finally {
    held?.forEach(log);
    await cluster?.stop();
    rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
    watchdog.close();
  }
}

/** Waits until the first call of a program will succeed, and writes every user's credentials. */
async function untilUsable(
  cluster: LocalCluster,
  { team }: Setup,
): Promise<{ status: LocalStatus; credentialsDir: string }> {
  const status = await cluster.ready(READY_TIMEOUT_MS);
  if (team === undefined)
    return { status, credentialsDir: writeCredentials(status, cluster.clusterId, "anonymous", undefined) };
  let credentialsDir = "";
  for (const [id, { name, grants }] of team.users) {
    const files = team.tls.userCertificates.get(name);
    const folder = writeCredentials(status, cluster.clusterId, id, files);
    const login = { "ca.crt": files?.["ca.crt"] ?? "", token: team.tokens.get(name) ?? "" };
    if (status.gateway !== undefined) writeFolder(`${folder}.token`, { ...login, endpoints: status.gateway.url });
    if (id === team.chosen) credentialsDir = folder;
    if (grants[0] !== undefined) await untilAdmitted(folder, status.pd, grants[0].prefix);
  }
  return { status, credentialsDir };
}
