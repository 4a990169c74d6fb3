/**
 * The commands of `rheactl` and their options. gRPC is loaded by `connect` of the environment, when a command needs it.
 */
import { Argument, Option, type Command } from "commander";
import { ERROR_CODES, RheaError } from "@rhea/common";
import type { Admin, RheaClient } from "@rhea/client";
import { createProgram, fail, outputOption, runProgram } from "./command-line.js";
import { cancelDrain, cancelOperation, drain, merge, onStore, removePeer, split } from "./commands/change.js";
import { cluster, operations, regions, stores } from "./commands/cluster.js";
import { collect, lazy, optionalNumber, type CommandContext, type Runner } from "./commands/context.js";
import { append, del, execute, get, put, renew, seq, ttl } from "./commands/data.js";
import { durationMs } from "./commands/duration.js";
import { skipStaleDiskCheck } from "./commands/skip-stale-disk-check.js";
import { reclaim } from "./commands/reclaim.js";
import { dropRetained, exportRetained, extendRetention, listRetained } from "./commands/retained-data.js";
import { ls } from "./commands/ls.js";
import { lock } from "./commands/lock.js";
import { breakLock, listLocks, watchLock } from "./commands/lock-inspection.js";
import { addGuest, listGuests, removeGuest } from "./commands/guests.js";
import { init } from "./commands/init.js";
import { rebuild } from "./commands/rebuild.js";
import { timestamp } from "./commands/timestamp.js";
import { scanWithTokens } from "./commands/scan-tokens.js";
import { TXN_OPERATIONS, txn } from "./commands/txn.js";
import { verify } from "./commands/verify.js";
import { watch } from "./commands/watch.js";
import { COMPLETION_SCRIPTS } from "./completion/scripts.js";
import type { CliEnvironment, Target } from "./environment.js";
import { checkConnectionFlags } from "./flag-rules.js";
import { addApplyCommands } from "./apply-program.js";
import { addBackupCommands } from "./backup-program.js";
import { addHistoryCommands, atOption } from "./history-program.js";
import { addImportExportCommands } from "./import-export-program.js";
import { addKeyspaceCommands } from "./keyspace-program.js";
import { warn } from "./diagnostics.js";
import { addLoginCommands } from "./login-program.js";
import { addOfflineCommands } from "./offline-program.js";
import type { OutputFormat } from "./output.js";
import { addRestoreCommand } from "./restore-program.js";
import { addUserCommands } from "./user-program.js";

interface GlobalOptions {
  readonly pd?: string;
  readonly stores?: string;
  readonly clusterFile?: string;
  readonly dataDir?: string;
  readonly clusterId?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly gatewayUrl?: string;
  readonly tokenFile?: string;
  readonly user?: string;
  readonly timeout: string;
  readonly output: OutputFormat;
  readonly progress?: boolean;
}

/** Runs a command. It connects on demand, and what it opened is closed at the end. */
async function runCommand(
  cli: CliEnvironment,
  options: GlobalOptions,
  command: (context: CommandContext) => Promise<void>,
): Promise<void> {
  const { caFile, certFile, keyFile, output } = options;
  const timeoutMs = durationMs(options.timeout, "--timeout");
  const clusterId = optionalNumber(options.clusterId, "--cluster-id");
  const target = async (): Promise<Target> => {
    const search = { ...cli, ...options, clusterId, tls: { caFile, certFile, keyFile } };
    return { ...(cli.target ?? (await import("./cluster-file.js")).findCluster(search)), timeoutMs };
  };
  const open: { client?: RheaClient; admin?: Admin } = {};
  const others: RheaClient[] = [];
  try {
    await command({
      cli,
      output,
      progress: options.progress,
      timeoutMs,
      target,
      client: async () => (open.client ??= await cli.connect(await target())),
      async anotherClient(overrides) {
        const wanted = { ...(await target()), ...overrides };
        const client = await (cli.connectAnother?.(wanted) ?? cli.connect(wanted));
        others.push(client);
        return client;
      },
      admin: async () => (open.admin ??= await cli.connectAdmin(await target())),
    });
  } finally {
    for (const client of others) await client.close();
    await open.client?.close();
    open.admin?.close();
  }
}

/**
 * Placeholders have an effect: only `<path>`, `<file>` and `<dir>` get `~` expanded and file names completed. Building
 * must have no side effects, because `kubectl rhea` also does it just to copy the flags of `recover`. `--progress` and
 * `--has-data` must be declared before their `--no-` forms, or commander makes them default to true.
 */
export function buildProgram(cli: CliEnvironment): Command {
  const program = createProgram("rheactl", "Reads, writes and administers a Rhea cluster.")
    .option(
      "--pd <addresses>",
      "PD members, host:port[,host:port]; default: those in RHEA_ENDPOINTS or RHEA_PD, else the local cluster, whose .rhea is in this folder or above",
    )
    .option("--stores <addresses>", "stores or embedded nodes that run without PD, host:port[,host:port]")
    .option(
      "--cluster-file <path>",
      "a cluster.json, as in a user's Secret; default: RHEA_CLUSTER_FILE, or the one in RHEA_CREDENTIALS_DIR",
    )
    .option("--data-dir <dir>", "data directory of a local cluster, if it is not found automatically")
    .option("--cluster-id <id>", "expected cluster id; default: any")
    .option("--ca-file <path>", "CA bundle to verify the servers with; default: RHEA_CA_FILE")
    .option("--cert-file <path>", "your certificate; default: RHEA_CERT_FILE")
    .option("--key-file <path>", "your private key; default: RHEA_KEY_FILE")
    .option("--timeout <time>", "timeout of the command's calls", cli.defaults?.timeout ?? "10s")
    .addOption(outputOption(cli.defaults?.output))
    .option("--progress", "report the progress of long work on standard error; default: on a terminal")
    .option("--no-progress", "never report progress")
    .addHelpText("after", exitCodes());
  program.hook("preAction", () => {
    const { output } = program.opts<GlobalOptions>();
    checkConnectionFlags(program, cli.target !== undefined, (message) => warn({ cli, output }, message));
  });

  const run: Runner =
    (command) =>
    (...args) =>
      runCommand(cli, program.opts(), (context) => command(context, ...args));
  addDataCommands(program, run);
  addHistoryCommands(program, run);
  addLockCommands(program, run);
  addTxnCommand(program, run);
  addApplyCommands(program, run);
  addWatchCommands(program, run);
  addTimestampCommand(program, run);
  addClusterCommands(program, run);
  addChangeCommands(program, run);
  addUserCommands(program, run);
  addLoginCommands(program, run);
  addKeyspaceCommands(program, run);
  addRestoreCommand(program, run);
  addBackupCommands(program, run);
  addRepairCommands(program, run);
  addDiskCommands(program, run);
  addOfflineCommands(program, cli);
  addDashboardCommand(program, run);
  addToolCommands(program, run, cli);
  return program;
}

function addWriteCommands(program: Command, run: Runner): void {
  program
    .command("put <key> [value]")
    .description("write a value")
    .option("--file <path>", "read the value from a file; - is standard input")
    .option("--base64", "the value or file is in base64; the key is not")
    .option("--if-absent", "fail with ALREADY_EXISTS if the key has a value")
    .option("--if-version <version>", "fail with CONDITION_FAILED unless the key has this version")
    .option(
      "--ttl <time>",
      "expire after this time, such as 30s, 1h30m or 7d; default: never, or as before with --if-version",
    )
    .option("--keep-ttl", "keep the key's expiry; exit code 1 if the key is absent")
    .option("--no-keep-ttl", "make the key permanent, even with --if-version")
    .action(run(put));
  program
    .command("append <key> [value]")
    .description("append a comma and a value to the key's value, or write it if the key is absent")
    .option("--file <path>", "read the value from a file; - is standard input")
    .option("--base64", "the value or file is in base64; the key is not")
    .option("--ttl <time>", "expire after this time, such as 30s, 1h30m or 7d; default: as before")
    .action(run(append));
  program.command("ttl <key>").description("print the time until a key expires, or never").action(run(ttl));
  program
    .command("renew <key>")
    .description("extend a key's TTL without a watch event or a new version; exit code 1 if the key is absent")
    .requiredOption("--ttl <time>", "the key lives at least this long from now, such as 30s")
    .option("--if-version <version>", "fail with CONDITION_FAILED unless the key has this version")
    .option("--keep-alive", "go on renewing until Ctrl-C; exit code 9 if the key is lost")
    .action(run(renew));
}

function addDataCommands(program: Command, run: Runner): void {
  addWriteCommands(program, run);
  program
    .command("get <key>")
    .description("print a value and a newline; exit code 1 if the key is absent")
    .option("--base64", "print the value in base64")
    .option("--stale", "allow a stale read from any replica, even without a quorum")
    .option("--with-version", "print the version on a line before the value")
    .addOption(atOption("its value").conflicts(["stale", "withVersion"]))
    .addOption(
      new Option("--version <version>", "its value in this version, as history lists it").conflicts([
        "stale",
        "withVersion",
        "at",
      ]),
    )
    .action(run(get));
  program
    .command("del [keys...]")
    .description("delete keys, or a range of them")
    .option("--prefix <prefix>", "all keys with this prefix")
    .option("--start <key>", "all keys from here (inclusive)")
    .option("--end <key>", "all keys up to here (exclusive)")
    .option("--all", "all keys; with only --start or --end, all keys on that side")
    .option("--if-version <version>", "for one key: fail with CONDITION_FAILED unless it has this version")
    .action(run(del));
  program
    .command("scan")
    .description("print keys and values in key order; to save sequences too, use export")
    .option("--prefix <prefix>", "keys with this prefix")
    .option("--start <key>", "from here (inclusive)")
    .option("--end <key>", "up to here (exclusive)")
    .option("--limit <n>", "maximum number of entries")
    .option("--reverse", "in descending key order")
    .option("--keys-only", "print keys only")
    .option("--base64", "print keys and values in base64")
    .option("--no-consistent", "read each page as it is then, instead of all keys at one instant")
    .option("--for-watch", "end with a line that has a position for watch --from")
    .option("--previous", "with --for-watch: that watch can print previous values")
    .option("--for-transaction", "end with a line that has a token for txn range")
    .addOption(atOption("the keys").conflicts(["reverse", "consistent", "forWatch", "previous", "forTransaction"]))
    .action(run(scanWithTokens));
  program
    .command("ls [prefix]")
    .description("list one level of keys: those after the prefix, up to the next delimiter")
    .option("--delimiter <text>", "what separates the levels", "/")
    .option("--base64", "print the names in base64")
    .action(run(ls));
  program
    .command("seq <key>")
    .description("take numbers from a sequence")
    .option("--step <n>", "how many, default 1; prints START END (exclusive) if more than one")
    .addOption(new Option("--latest", "only show the next number").conflicts("step"))
    .addOption(new Option("--reset", "reset the sequence to 0").conflicts(["step", "latest"]))
    .action(run(seq));
  program
    .command("execute <name@version> <keys...>")
    .description("run a procedure of the stores on keys, and print what it returns")
    .option("--args <text>", "its arguments")
    .action(run(execute));
  addImportExportCommands(program, run);
}

function addLockCommands(program: Command, run: Runner): void {
  program
    .command("lock <name> <command...>")
    .description("run a command under a lock (lock NAME -- COMMAND); it is killed if the lease is lost")
    .option("--lease <time>", "how long the lock outlives this process", "10s")
    .option("--wait <time>", "how long to wait for the lock, such as 30s, 0: not at all; default: no limit")
    .option("--grace <time>", "how long the command's children may clean up after a signal has ended it; default: 30s")
    .option("--context <text>", "shown to those who find the lock taken; default: host and pid")
    .action(run(lock));
  program
    .command("locks")
    .description("list the held locks, including those of elections")
    .option("--prefix <prefix>", "names with this prefix")
    .option("--start <key>", "from this name (inclusive)")
    .option("--end <key>", "up to this name (exclusive)")
    .action(run(listLocks));
  program
    .command("watch-lock <name>")
    .description("print a lock's holder or an election's leader, now and after each change, until Ctrl-C")
    .option("--limit <n>", "end after this many lines")
    .action(run(watchLock));
  program
    .command("break-lock <name>")
    .description("free a dead holder's lock, as an administrator; a live holder goes on until its next renewal")
    .option("--if-token <token>", "fail with CONDITION_FAILED unless the holder has this fencing token")
    .action(run(breakLock));
}

function addTxnCommand(program: Command, run: Runner): void {
  program
    .command("txn <operations...>")
    .description(`run operations atomically: ${TXN_OPERATIONS}; exit code 1 if a check fails`)
    .option("--base64", "values are given and printed in base64; keys are not")
    .option(
      "--ttl <time>",
      "the keys that it puts expire after this time; default: never, or as before if it checks or gets them",
    )
    .option("--keep-ttl", "the keys that it puts keep their expiry; exit code 1 if one is absent")
    .option("--no-keep-ttl", "the keys that it puts become permanent")
    .option("--with-version", "also print the versions that it read and wrote")
    .action(run(txn));
}

const DEBOUNCE = "act when no value has changed for this long, or after ten times as long; default: 100ms";

function addWatchCommands(program: Command, run: Runner): void {
  program
    .command("watch [key|args...]")
    .description("print the changes of a key, a range or all keys as they happen, until Ctrl-C")
    .option("--prefix <prefix>", "keys with this prefix")
    .option("--start <key>", "from here (inclusive)")
    .option("--end <key>", "up to here (exclusive)")
    .option("--from <position>", "go on where an earlier watch ended; alone, with the keys of that watch")
    .option("--previous", "also print the value that a change replaces")
    .option(
      "--atomic",
      "print batches of whole transactions, which each lead to a state that the keys had; the default",
    )
    .option("--no-atomic", "print each region's changes at once, even before earlier ones of another region")
    .addOption(
      new Option(
        "--exec <program>",
        "run this at the start and after changes, with the range as JSON on its input and no shell; its arguments follow --",
      ).conflicts(["from", "previous"]),
    )
    .option("--debounce <time>", `with --exec: ${DEBOUNCE}`)
    .option("--limit <n>", "end with the batch that has this many changes in all; with --exec, after this many runs")
    .option("--base64", "print keys and values in base64")
    .action(run(watch));
  program
    .command("sync")
    .description("keep a folder equal to a prefix, with a file for each key, until Ctrl-C; all files change at once")
    .requiredOption("--prefix <prefix>", "keys with this prefix, such as app/; the rest of a key is its file's path")
    .requiredOption("--dir <dir>", "the folder; it is made if needed")
    .addOption(new Option("--once", "write the files and exit; it fails if a key gets no file").conflicts("debounce"))
    .option("--debounce <time>", DEBOUNCE)
    .action(run(lazy(async () => (await import("./sync/sync.js")).sync)));
}

function addTimestampCommand(program: Command, run: Runner): void {
  program
    .command("timestamp [timestamp]")
    .description("take a timestamp from PD, above all earlier ones; given one, print its time and counter")
    .option("--count <n>", "how many, default 1; prints START END (exclusive) if more than one")
    .action(run(timestamp));
}

function addClusterCommands(program: Command, run: Runner): void {
  program
    .command("cluster")
    .description("show the cluster's id, PD members and configuration")
    .option(
      "--set <key=value>",
      "change the configuration, repeatable; sizes and times may have units, such as 96Mi or 30m; none clears a text",
      collect,
    )
    .action(run(cluster));
  program
    .command("stores")
    .description("list the stores")
    .option("--all", "with tombstones")
    .option("--stats", "show their heartbeats: space, traffic, snapshots, why they are busy")
    .action(run(stores));
  program
    .command("regions")
    .description("list the regions in key order, with their health")
    .option("--prefix <prefix>", "regions that hold keys with this prefix")
    .option("--start <key>", "from the region that holds this key")
    .option("--end <key>", "up to here (exclusive)")
    .option("--limit <n>", "maximum number of regions, default 10000")
    .option("--stats", "show their reports: size, traffic, replicas that are down or behind")
    .action(run(regions));
  program
    .command("operations")
    .description("list running operations")
    .option("--all", "include recently finished ones")
    .option("--region <id>", "only those of this region")
    .option("--limit <n>", "maximum number of operations")
    .action(run(operations));
  program
    .command("verify [regions...]")
    .description(
      "compare the replicas of regions (default: all) and replace those that differ; exit code 6 if any did, 4 if some were not compared",
    )
    .action(run(verify));
}

function addChangeCommands(program: Command, run: Runner): void {
  program
    .command("split [region]")
    .description("split a region near its middle, or at keys")
    .option("--key <key>", "where to split, repeatable; also selects the region if none is given", collect)
    .option("--no-wait", "return once PD has accepted it")
    .action(run(split));
  program
    .command("merge <region> [into]")
    .description("merge a region into a neighbour; PD chooses one if none is given")
    .option("--no-wait", "return once PD has accepted it")
    .action(run(merge));
  program
    .command("transfer-leader <region> <store>")
    .description("make the region's peer on a store its leader")
    .option("--no-wait", "return once PD has accepted it")
    .action(run(onStore("transfer-leader")));
  program
    .command("add-peer <region> <store>")
    .description("add a voter of a region on a store; PD removes a surplus one again unless scheduling is paused")
    .option("--learner", "add a read replica instead: it does not vote, and stays until remove-peer")
    .option("--no-wait", "return once PD has accepted it")
    .action(run(onStore("add-peer")));
  program
    .command("remove-peer <region> [store]")
    .description("remove a region's replica from a store")
    .option("--peer <id>", "the peer, instead of a store")
    .option("--no-wait", "return once PD has accepted it")
    .action(run(removePeer));
  program
    .command("drain <store>")
    .description("retire a store: move all its regions to other stores, and delete its data")
    .option("--wait", "return once the store is empty, however long that takes; the default")
    .option("--no-wait", "return once PD has accepted it")
    .action(run(drain));
  program.command("cancel-drain <store>").description("let a draining store keep its regions").action(run(cancelDrain));
  program
    .command("cancel-operation <id>")
    .description("cancel an operation after its current step")
    .action(run(cancelOperation));
}

function addRepairCommands(program: Command, run: Runner): void {
  program
    .command("recover")
    .description("force a new quorum after stores are lost, or start from volume copies; previews and asks first")
    .option(
      "--lost <stores>",
      "permanently lost stores by name or id, with commas; default: those that are down, but with --yes only lost disks",
    )
    .option("--from-copies", "the volumes are copies of a running cluster: recover all regions, even if they serve")
    .option("--dry-run", "show the plan and change nothing")
    .option("--yes", "do not ask for confirmation")
    .option(
      "--revision-margin <n>",
      "raise revisions by this; default: 1,000,000 per second since the last write, plus 5 minutes",
    )
    .option(
      "--sequence-margin <n>",
      "raise sequences by this; default: 10,000 per second since the last write, plus 5 minutes",
    )
    .option("--wait <time>", "how long to wait for full replication afterwards", "30m")
    .option("--abort", "leave recovery mode after an interruption, unless the recovery has begun to make changes")
    .action(run(lazy(async () => (await import("./commands/recover.js")).recover)));
  program
    .command("end-wait <store>")
    .description(
      "let a restarted store's regions serve without proof that its disk is current; without PD, STORE is host:port",
    )
    .option("--confirm <store>", "the store's id, instead of typing it")
    .action(run(skipStaleDiskCheck));
  addPdCommands(program, run);
}

function addPdCommands(program: Command, run: Runner): void {
  program
    .command("init")
    .description("begin a new cluster on a PD that has started empty; run it once, not at each start")
    .action(run(init));
  const pd = program.command("pd").description("manage the placement driver");
  pd.command("rebuild")
    .description("rebuild PD's records from the stores after it has lost all its data; previews and asks first")
    .option("--yes", "do not ask for confirmation")
    .option("--incomplete", "proceed even if stores are silent or key ranges have no leader")
    .action(run(rebuild));
  const guests = pd.command("clusters").description("manage the other clusters that share this PD");
  guests.command("list").description("list them").action(run(listGuests));
  guests
    .command("add <id>")
    .description("admit a cluster, or change its name or CAs")
    .option("--name <name>", "a name for lists")
    .option("--guest-ca-file <path>", "with TLS: the CAs that sign its certificates")
    .option("--has-data", "its stores hold data: it is served after its own pd rebuild")
    .option("--no-has-data", "it is new; a PD that has ever lost its records asks for one of the two")
    .action(run(addGuest));
  guests
    .command("remove <id>")
    .description("delete a cluster's records, and never serve its id again; asks first")
    .option("--yes", "do not ask for confirmation")
    .option("--force", "proceed even if its stores are running")
    .action(run(removeGuest));
}

function addDiskCommands(program: Command, run: Runner): void {
  program
    .command("reclaim [store]")
    .description("free the disk space of deleted rows now, on one store or on each in turn")
    .action(run(reclaim));
  const kept = program
    .command("kept")
    .description("manage the data that a store keeps of removed replicas; STORE is an id, a name or host:port");
  kept.command("list [store]").description("list what is kept, until when and why").action(run(listRetained));
  kept
    .command("export <store> <id>")
    .description("print the data as JSON lines, which import reads; fails for an etcd keyspace")
    .action(run(exportRetained));
  kept
    .command("keep <store> <id>")
    .description("keep the data until you drop it")
    .option("--hours <n>", "only for this many hours from now")
    .action(run(extendRetention));
  kept.command("drop <store> <id>").description("delete the data now").action(run(dropRetained));
}

function addDashboardCommand(program: Command, run: Runner): void {
  program
    .command("dashboard")
    .description("serve a read-only web dashboard with your credentials and print its URL, until Ctrl-C")
    .option("--listen <address>", "host:port on loopback; port 0 is any free one", "127.0.0.1:0")
    .action(run(lazy(async () => (await import("./commands/dashboard.js")).dashboard)));
}

function addToolCommands(program: Command, run: Runner, cli: CliEnvironment): void {
  const prefix = "work under a new prefix that begins with this one, for example one of your grants";
  program
    .command("top")
    .description("watch the stores, the busiest regions and running operations; q quits")
    .option("--once", "print one frame, as without a terminal")
    .option("--interval <time>", "time between refreshes", "2s")
    .option("--limit <n>", "maximum number of regions", "10")
    .action(run(lazy(async () => (await import("./top/top.js")).top)));
  program
    .command("bench")
    .description("measure throughput and latency on keys of its own, which it removes afterwards")
    .option("--mix <shares>", "shares of put, get and scan", "put=50,get=50")
    .addOption(
      new Option("--distribution <name>", "how keys are chosen")
        .choices(["uniform", "zipfian", "sequential"])
        .default("uniform"),
    )
    .option("--keys <n>", "number of keys", "10000")
    .option("--value-size <bytes>", "size of a value, such as 100 or 4Ki", "100")
    .option("--scan-length <n>", "entries per scan", "100")
    .option("--concurrency <n>", "calls at a time", "32")
    .addOption(new Option("--rate <n>", "start this many calls a second, however many wait").conflicts("concurrency"))
    .option("--duration <time>", "how long to measure", "10s")
    .option("--prefix <prefix>", prefix)
    .action(run(lazy(async () => (await import("./bench/bench.js")).bench)));
  program
    .command("check")
    .description(
      "run every kind of call at random on keys of its own and check that they are linearizable; exit code 6 if not, 4 if undecided",
    )
    .option("--duration <time>", "how long to work", "1m")
    .option("--clients <n>", "clients, each with its own connections", "5")
    .option("--prefix <prefix>", prefix)
    .action(run(lazy(async () => (await import("./check/check.js")).check)));
  program
    .command("completion")
    .description("print a script that completes commands and options, for example: source <(rheactl completion bash)")
    .addArgument(new Argument("<shell>").choices(Object.keys(COMPLETION_SCRIPTS)))
    .action((shell: keyof typeof COMPLETION_SCRIPTS) => void cli.stdout.write(COMPLETION_SCRIPTS[shell]));
}

function exitCodes(): string {
  const byExit = new Map<number, string[]>();
  for (const [code, { exit }] of Object.entries(ERROR_CODES)) byExit.getOrInsert(exit, []).push(code);
  const lines = [...byExit].sort(([a], [b]) => a - b).map(([exit, codes]) => `  ${exit}  ${codes.join(", ")}`);
  return `\nExit codes:\n  0  success\n${lines.join("\n")}`;
}

/** Runs one command line (without the program's own name) and returns the exit code. Never throws. */
export async function runCli(args: readonly string[], cli: CliEnvironment): Promise<number> {
  // Node replaces invalid UTF-8 with U+FFFD, which would address the wrong key.
  if (!args.some((argument) => argument.includes("\u{fffd}"))) return runProgram(buildProgram(cli), args, cli);
  const advice = "give such keys and values in base64 (import --base64, put --base64)";
  return fail(cli, new RheaError("INVALID_ARGUMENT", `an argument is not UTF-8 text: ${advice}`), args);
}
