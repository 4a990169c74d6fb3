/** `npm run bench -- jobs`: everyday jobs from Go, through the gateway, in turns with etcd's client on etcd. */
import { execFile } from "node:child_process";
import { parseArgs, promisify } from "node:util";
import { launchGateway } from "../e2e/harness/gateway.js";
import { withGoProgram } from "./etcd/go-program.js";
import { etcdOf } from "./etcd/subjects.js";
import { runThenStop, withHandCluster } from "./kv/subject.js";
import { number, say, sayMachine, wholeNumber } from "./report.js";

/** Each with its number of callers. */
const JOBS =
  "put:64,get:64,update:64,txn:64,lock:64,put:1,get:1,update:1,txn:1,lock:1,watch:1,fan-out:1,list:1,put-256k:4,lock-contended:16";

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: { etcd: text("etcd"), only: text(JOBS), rounds: text("3"), seconds: text("2") },
});
const [rounds, seconds] = [wholeNumber("rounds", flags.rounds), wholeNumber("seconds", flags.seconds)];

/** The name of a client, and its endpoints. */
type Target = readonly [client: "etcd" | "rhea", endpoints: string];

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;

async function compare(program: string, etcd: Target, rhea: Target): Promise<void> {
  const run = (target: Target, job: string) =>
    promisify(execFile)(program, [...target, ...job.split(":"), String(seconds)]);
  const rateOf = async (target: Target, job: string): Promise<number> =>
    (JSON.parse((await run(target, job)).stdout) as { perSec: number }).perSec;
  for (const target of [etcd, rhea]) await run(target, "load:64");
  for (const job of flags.only.split(",")) {
    for (const target of [etcd, rhea]) await run(target, job); // warms up
    const pairs: { readonly theirs: number; readonly ours: number }[] = [];
    while (pairs.length < rounds) pairs.push({ theirs: await rateOf(etcd, job), ours: await rateOf(rhea, job) });
    const ratios = pairs.map(({ theirs, ours }) => ours / theirs);
    const [theirs, ours] = [median(pairs.map((pair) => pair.theirs)), median(pairs.map((pair) => pair.ours))];
    const range = `${Math.min(...ratios).toFixed(2)}-${Math.max(...ratios).toFixed(2)}`;
    say(`${job}: etcd ${number(theirs)}/s, Rhea ${number(ours)}/s, ratio ${median(ratios).toFixed(2)} (${range})`);
  }
}

sayMachine("jobs: PD, 3 stores and one gateway beside 3 members of etcd, without TLS");
await withGoProgram("./jobs", (program) =>
  withHandCluster(async (cluster, addresses) => {
    await cluster.start(cluster.members, addresses);
    await cluster.checkWhole();
    const gateway = await launchGateway(addresses["pd-0"] ?? "");
    const run = (): Promise<void> =>
      etcdOf(flags.etcd).use(({ endpoints }) => compare(program, ["etcd", endpoints.join()], ["rhea", gateway.url]));
    await runThenStop(run, () => gateway.stop("SIGTERM").then(() => undefined));
  }),
);
