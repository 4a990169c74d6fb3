/** The commands of `kubectl rhea`. */
import type { Command } from "commander";
import { RheaError } from "@rhea/common";
import { createProgram, outputOption, runProgram } from "../command-line.js";
import { durationMs } from "../commands/duration.js";
import { explicitFlags } from "../commands/explicit-flags.js";
import { warn } from "../diagnostics.js";
import type { OutputFormat } from "../output.js";
import { buildProgram } from "../program.js";
import { drainStore, restartAll, undoDrain } from "./change.js";
import { connectCluster } from "./connection.js";
import type { KubeChoice, PluginContext, PluginEnvironment } from "./context.js";
import { kubeFlagsFirst } from "./kube-flags.js";
import { showPrefixes } from "./prefixes.js";
import { recoverCluster } from "./recover.js";
import { writeReport } from "./report.js";
import { runShell } from "./shell.js";
import { explain, showPlan, showStatus } from "./show.js";

/** Commands of `rheactl` that take a cluster's name first here; the others go through `ctl`. */
const FORWARDED_COMMANDS: Readonly<Record<string, string>> = {
  put: "write a value: put NAME KEY [VALUE]",
  get: "print a value: get NAME KEY",
  del: "delete keys: del NAME KEY...",
  scan: "print keys and values in key order: scan NAME [--prefix P]",
  du: "show keys and bytes by prefix: du NAME [PREFIX]",
  ls: "list one level of keys: ls NAME [PREFIX]",
  watch: "print changes as they happen: watch NAME [KEY] [--prefix P]",
  history: "list who changed keys and when: history NAME [KEY] [--prefix P]",
  rollback: "put back earlier values: rollback NAME [KEY] [--prefix P --at TIME]",
  seq: "take numbers from a sequence: seq NAME KEY",
  import: "load keys, TTLs and sequences from JSON lines: import NAME [FILE]",
  export: "save keys, TTLs and sequences as JSON lines: export NAME [FILE] [--prefix P]",
  stores: "list the stores known to the placement driver",
  regions: "list the regions in key order, with their health",
  operations: "list running operations",
  pd: "manage the placement driver: pd NAME rebuild after it has lost all its data",
  keyspace: "manage etcd keyspaces: keyspace NAME list",
  verify: "compare the replicas of regions: verify NAME [REGION...]",
  dashboard: "serve a read-only web dashboard and print its URL: dashboard NAME [--listen HOST:PORT]",
  top: "watch the stores, the busiest regions and running operations",
  bench: "measure throughput and latency, through the port-forward",
  check: "check that random reads and writes are linearizable",
  diff: "show how the cluster differs from the RheaData in files or folders",
  apply: "write the RheaData in files or folders",
  ctl: "run any other rheactl command: ctl NAME COMMAND ...",
};

const RECOVER =
  "force a new quorum after stores are lost, or start from volume copies; asks first, and in a script without flags only reports";

interface GlobalOptions extends KubeChoice {
  readonly user?: string;
  readonly timeout: string;
  readonly output: OutputFormat;
}

/** Runs one command line (without the program's own name) and returns the exit code. Never throws. */
export async function runPlugin(args: readonly string[], environment: PluginEnvironment): Promise<number> {
  let code = 0;
  const program = buildPlugin(environment, (result) => (code = result));
  return (await runProgram(program, kubeFlagsFirst(args, buildProgram(environment.cli)), environment.cli)) || code;
}

export function buildPlugin(environment: PluginEnvironment, onCode: (code: number) => void): Command {
  const program = createProgram(
    "kubectl-rhea",
    "Inspects and manages Rhea clusters on Kubernetes, and reads and writes their data through the API server.",
  )
    .usage("[options] COMMAND NAME [arguments]")
    .option(
      "-n, --namespace <namespace>",
      "namespace of the cluster, or with --user of the RheaUser; default: the context's",
    )
    .option("--context <name>", "kubeconfig context to use")
    .option("--kubeconfig <file>", "default: KUBECONFIG, then ~/.kube/config")
    .option(
      "--user <name>",
      "act as this RheaUser, which must list you, or whose Secret you may read; not a kubeconfig user",
    )
    .option("--timeout <time>", "timeout of each call to the cluster", "10s")
    .addOption(outputOption())
    .enablePositionalOptions()
    .hook("preAction", checkUser);
  /** Makes an action of a command, which may return an exit code. */
  const run =
    <A extends unknown[]>(work: (context: PluginContext, ...args: A) => Promise<unknown>) =>
    async (...args: A) => {
      const { timeout, output, user, ...choice } = program.opts<GlobalOptions>();
      const timeoutMs = durationMs(timeout, "--timeout");
      const kube = await environment.openKube(choice);
      try {
        const code = await work(
          { kube, user, cli: environment.cli, output, timeoutMs, wallMs: environment.wallMs },
          ...args,
        );
        if (typeof code === "number") onCode(code);
      } finally {
        kube.close();
      }
    };
  const command = (usage: string, description: string) =>
    withOutput(program, program.command(usage).description(description), environment);

  command("status <name>", "show conditions, members, stores and blocked actions").action(run(showStatus));
  command("plan <name>", "show the operator's next actions, why they are safe and how to undo them").action(
    run(showPlan),
  );
  command("explain <name> [store]", "explain the state of the cluster or a store, with pods and events").action(
    run(explain),
  );
  waiting(command("drain <name> <store>", "drain a store and replace it")).action(run(drainStore));
  command("undo <name> <store>", "cancel a drain").action(run(undoDrain));
  waiting(command("restart <name>", "restart all pods, one by one")).action(run(restartAll));
  addRecoverFlags(command("recover <name>", RECOVER), environment).action(run(recoverCluster));
  command("report <name>", "write status, events, pods and logs into a directory")
    .option("--directory <path>", "output directory; default: ./rhea-report-NAME-TIME")
    .action(run(writeReport));
  command("prefixes <name>", "list the teams' prefixes, with the users and RheaData that write there")
    .option("--unowned", "only those that no user may write any more")
    .action(run(showPrefixes));
  command("shell <name>", "open an interactive rheactl prompt").action(run(runShell));
  for (const [word, description] of Object.entries(FORWARDED_COMMANDS))
    command(`${word} <name> [arguments...]`, description)
      .allowUnknownOption()
      .passThroughOptions()
      .action(
        run((context, name: string, rest: string[]) =>
          forwardCommand(context, name, [...sharedFlags(program), ...(word === "ctl" ? rest : [word, ...rest])]),
        ),
      );
  return program;
}

/** As with kubectl, -o may also follow the command. */
function withOutput(program: Command, command: Command, { cli }: PluginEnvironment): Command {
  return command.addOption(outputOption()).on("option:output", (output: OutputFormat) => {
    const earlier = program.opts<GlobalOptions>().output;
    if (program.getOptionValueSource("output") === "cli" && earlier !== output)
      warn({ cli, output }, `--output is given more than once: the last value overrides ${earlier}`);
    program.setOptionValue("output", output);
  });
}

/** An unset variable, or a command that ignored the flag, would act as the administrator. */
function checkUser(program: Command, command: Command): void {
  const { user } = program.opts<GlobalOptions>();
  if (user === undefined) return;
  if (user === "") throw new RheaError("INVALID_ARGUMENT", "--user is empty: name a RheaUser");
  if (command.name() !== "shell" && !Object.hasOwn(FORWARDED_COMMANDS, command.name()))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${command.name()} is for the cluster's administrator, and takes no --user`,
    );
}

/** Gives the command the flags of `rheactl recover`, and one of its own. */
function addRecoverFlags(command: Command, { cli }: PluginEnvironment): Command {
  const original = buildProgram(cli).commands.find((each) => each.name() === "recover");
  for (const option of original?.options ?? []) command.addOption(option);
  return command.option(
    "--reset-pd",
    "most PD members are permanently lost: delete the rest and start an empty PD; implied by lost or stale volumes",
  );
}

/** The given flags that `rheactl` has too, so that it notices a second value. */
const sharedFlags = (program: Command): string[] =>
  explicitFlags(program).filter((flag) => /^--(?:timeout|output)=/.test(flag));

async function forwardCommand(context: PluginContext, name: string, args: readonly string[]): Promise<number> {
  const connection = await connectCluster(context, name);
  try {
    return await connection.run(args);
  } finally {
    await connection.close();
  }
}

function waiting(command: Command): Command {
  return command
    .option("--wait <time>", "how long to wait until the operator has finished", "30m")
    .option("--no-wait", "return once it is requested");
}
