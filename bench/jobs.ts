/** `npm run bench -- jobs`: everyday jobs through each client, in turns with an etcd client on etcd. */
import { execFile } from "node:child_process";
import { parseArgs, promisify } from "node:util";
import { runLoad } from "@rhea/cli/load";
import { connect } from "@rhea/client/env-node";
import { launchGateway } from "../e2e/harness/gateway.js";
import { interceptPackets, interceptSyncs } from "./cloud/faults.js";
import { withGoProgram } from "./etcd/go-program.js";
import { buildJavaProgram, startJavaProgram, type JavaProgram, type JavaRound } from "./etcd/java-program.js";
import { withPythonProgram } from "./etcd/python-program.js";
import { RHEA, etcdOf } from "./etcd/subjects.js";
import { median, ratioOf } from "./kv/results.js";
import { runThenStop, withHandCluster } from "./kv/subject.js";
import { number, say, sayMachine, wholeNumber } from "./report.js";

/** Each with its number of callers, and a prefix unless Rhea's Go client runs it. */
const JOBS = [
  "put:64,get:64,update:64,txn:64,lock:64,put:1,get:1,update:1,txn:1,lock:1,watch:1,fan-out:1,list:1,put-256k:4,lock-contended:16",
  "node-list:1",
  "keyspace-put:64,keyspace-get:64,keyspace-list:1",
  "python-put:64,python-get:64,python-txn:64,python-put:1,python-get:1,python-list:1",
  "java-put:64,java-get:64,java-put:1,java-get:1,java-list:1",
].join();
/** Writes the keys, and prints no rate. */
const LOAD = "load:64";
const CLOUD = { roundTripMs: 1, syncMs: 2 };
const LISTED = { prefix: "jobs/k/", keys: 20_000 };

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    etcd: text("etcd"),
    only: text(JOBS),
    rounds: text("3"),
    seconds: text("2"),
    "jvm-warm-up": text("60"),
    cloud: { type: "boolean" },
  },
});
const [rounds, seconds] = [wholeNumber("rounds", flags.rounds), wholeNumber("seconds", flags.seconds)];
const jvmWarmUpSeconds = wholeNumber("jvm-warm-up", flags["jvm-warm-up"]);
const cloud = flags.cloud && { setRoundTrip: await interceptPackets("jobs"), delaySyncs: await interceptSyncs("jobs") };

const jobsOf = (prefix: string): string[] =>
  flags.only.split(",").filter((job) => (/^(node|keyspace|python|java)-/.exec(job)?.[0] ?? "") === prefix);

/** Runs a job, such as `put:64`, and gives its rate per second. */
type Runner = (job: string) => Promise<number>;

function runnerOf([program = "", ...args]: readonly string[], client: "etcd" | "rhea", endpoints: string): Runner {
  return async (job) => {
    const { stdout } = await promisify(execFile)(program, [
      ...args,
      client,
      endpoints,
      ...job.split(":"),
      `${seconds}`,
    ]);
    return job === LOAD ? NaN : (JSON.parse(stdout) as { perSec: number }).perSec;
  };
}

async function listsFromNode(pd: string, callers: number): Promise<number> {
  const kv = await connect({ pd: [pd] });
  const list = async (): Promise<void> => {
    const { length } = await kv.scan({ prefix: LISTED.prefix });
    if (length !== LISTED.keys) throw new Error(`listed ${length} keys`);
  };
  const measure = async (): Promise<number> => {
    await list();
    return (await runLoad({ outstanding: callers, seconds }, list)).perSecond;
  };
  return runThenStop(measure, () => kv.close());
}

/** Runs the chosen jobs that have this prefix. */
async function compareAll(prefix: string, etcd: Runner, rhea: Runner): Promise<void> {
  for (const name of jobsOf(prefix)) await compare(name, name.slice(prefix.length), etcd, rhea);
}

async function compare(name: string, job: string, etcd: Runner, rhea: Runner): Promise<void> {
  for (const run of [etcd, rhea]) await run(job); // warms up
  const pairs: { readonly theirs: number; readonly ours: number }[] = [];
  while (pairs.length < rounds) pairs.push({ theirs: await etcd(job), ours: await rhea(job) });
  const [theirs, ours] = [median(pairs.map((pair) => pair.theirs)), median(pairs.map((pair) => pair.ours))];
  say(`${name}: etcd ${number(theirs)}/s, Rhea ${number(ours)}/s, ratio ${ratioOf(pairs)}`);
}

async function compareFromJava(etcdEndpoints: string, gatewayUrl: string): Promise<void> {
  const jar = await buildJavaProgram();
  using etcd = startJavaProgram(jar, "etcd", etcdEndpoints);
  using rhea = startJavaProgram(jar, "rhea", gatewayUrl);
  for (const name of jobsOf("java-")) {
    const job = name.slice("java-".length);
    const isWarm = [await etcd.warmUp(job, jvmWarmUpSeconds), await rhea.warmUp(job, jvmWarmUpSeconds)];
    const [theirs, ours]: [JavaRound[], JavaRound[]] = [[], []];
    const runner = (program: JavaProgram, results: JavaRound[]) => async () => {
      const result = await program.run(job, seconds);
      results.push(result);
      return result.perSec;
    };
    const both = (figure: (round: JavaRound) => number, unit: string): string =>
      `etcd ${number(median(theirs.map(figure)))} ${unit}, Rhea ${number(median(ours.map(figure)))} ${unit}`;
    await compare(name, job, runner(etcd, theirs), runner(rhea, ours));
    say(`  the JVM's CPU time for a step: ${both((round) => round.cpuUsPerStep, "µs")}`);
    say(`  its compilers' time in a second: ${both((round) => round.compilingMs / seconds, "ms")}`);
    if (isWarm.includes(false)) say("  a JVM was still compiling: raise --jvm-warm-up");
  }
}

const delays = cloud ? `, with round trips of ${CLOUD.roundTripMs} ms and syncs of ${CLOUD.syncMs} ms` : "";
sayMachine(`jobs: PD, 3 stores and one gateway beside 3 members of etcd, without TLS${delays}`);
await withGoProgram("./jobs", (program) =>
  withHandCluster(async (cluster, addresses) => {
    await cluster.start(cluster.members, addresses);
    await cluster.checkWhole();
    const pd = addresses["pd-0"] ?? "";
    const gateway = await launchGateway(pd);
    const run = (): Promise<void> =>
      etcdOf(flags.etcd).use(async ({ endpoints, pids }) => {
        const [etcd, fromGo] = [
          runnerOf([program], "etcd", endpoints.join()),
          runnerOf([program], "rhea", gateway.url),
        ];
        for (const each of [etcd, fromGo]) await each(LOAD);
        const delaySyncs = (servers: Iterable<number>): void => {
          if (cloud) for (const pid of servers) cloud.delaySyncs(pid, CLOUD.syncMs);
        };
        if (cloud) cloud.setRoundTrip(CLOUD.roundTripMs);
        delaySyncs([...pids.values(), ...cluster.members.map((member) => cluster.process(member).pid)]);
        await compareAll("", etcd, fromGo);
        await compareAll("node-", etcd, (job) => listsFromNode(pd, Number(job.split(":")[1])));
        if (jobsOf("python-").length > 0)
          await withPythonProgram((python) =>
            compareAll("python-", runnerOf(python, "etcd", endpoints.join()), runnerOf(python, "rhea", gateway.url)),
          );
        if (jobsOf("java-").length > 0) await compareFromJava(endpoints.join(), gateway.url);
        if (jobsOf("keyspace-").length > 0)
          await RHEA.use(async (stores) => {
            const keyspace = runnerOf([program], "etcd", stores.endpoints.join());
            await keyspace(LOAD);
            delaySyncs(stores.pids.values());
            await compareAll("keyspace-", etcd, keyspace);
          });
      });
    await runThenStop(run, () => gateway.stop("SIGTERM").then(() => undefined));
  }),
);
