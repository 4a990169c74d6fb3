/**
 * `npm run bench -- large-keyspace [--etcd PROGRAM] [--objects N]`: lists, a restart and large updates in a keyspace of
 * a big Kubernetes cluster's size. README.md lists the other flags.
 */
import { execFile } from "node:child_process";
import { parseArgs, promisify } from "node:util";
import { Connection } from "../e2e/harness/etcd-connection.js";
import { until } from "../e2e/harness/process.js";
import { withGoProgram } from "./etcd/go-program.js";
import { etcdOf, rheaWith, type Subject, type System } from "./etcd/subjects.js";
import { median, spread } from "./kv/results.js";
import { withCpu } from "./processes.js";
import { number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const QUOTA_BYTES = 8 * 2 ** 30;
const RESTART_LIMIT_MS = 600_000;
/** Rhea's time, as a multiple of etcd's. */
const GOALS = {
  list: 1.5,
  snapshot: 1.11,
  restart: 0.67,
  "list after the restart": 1.25,
  "updates of 32 KiB": 1.25,
} as const;

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    etcd: { type: "string" },
    only: text("list,update"),
    objects: text("250000"),
    age: text("1"),
    rounds: text("1"),
  },
});
const objects = wholeNumber("objects", flags.objects);
const age = wholeNumber("age", flags.age);
const rounds = wholeNumber("rounds", flags.rounds);

/** One part on new servers. */
interface Run {
  readonly program: string;
  readonly subject: Subject;
  /** Records the seconds that `work` resolves to. */
  readonly record: (name: keyof typeof GOALS, work: () => Promise<number>) => Promise<void>;
}

/** Returns a function that runs a phase of etcd/load/objects, and resolves to its seconds. */
function phasesOf({ program, subject: { endpoints } }: Run, count: number, valueBytes: number) {
  const common = [`-endpoints=${endpoints.join()}`, `-objects=${count}`, `-value-size=${valueBytes}`];
  return async (phase: "load" | "update" | "list" | "compact" | "snapshot"): Promise<number> =>
    Number((await promisify(execFile)(program, [...common, `-phase=${phase}`])).stdout);
}

/** Each attempt has a new connection, because gRPC's reconnect backoff would round the time up to seconds. */
async function timeRestart(subject: Subject): Promise<number> {
  const read = async (endpoint: string) => {
    const connection = new Connection(endpoint);
    await connection.get("a").finally(() => connection.close());
    return performance.now();
  };
  await subject.kill();
  const beganMs = performance.now();
  const readAt = (endpoint: string) =>
    until(`${endpoint} answers`, () => read(endpoint).catch(() => undefined), RESTART_LIMIT_MS);
  const [answeredMs] = await Promise.all([Promise.all(subject.endpoints.map(readAt)), subject.start()]);
  return (Math.min(...answeredMs) - beganMs) / 1_000;
}

const PARTS: Readonly<Record<string, (run: Run) => Promise<void>>> = {
  async list(run) {
    const phase = phasesOf(run, objects, 4 << 10);
    await phase("load");
    for (let round = 1; round <= age; round++) {
      await phase("update");
      if (round === age) await run.record("list", () => phase("list"));
      await phase("compact");
    }
    await run.record("snapshot", () => phase("snapshot"));
    await run.record("restart", () => timeRestart(run.subject));
    await run.record("list after the restart", () => phase("list"));
  },
  async update(run) {
    const phase = phasesOf(run, Math.ceil(objects / 8), 32 << 10);
    await phase("load");
    await run.record("updates of 32 KiB", () => phase("update"));
  },
};
const chosen = flags.only.split(",").map((part) => PARTS[part] ?? refuse("only", part, Object.keys(PARTS).join(", ")));
const rhea = rheaWith({ quotaBytes: QUOTA_BYTES });
const etcd = flags.etcd === undefined ? undefined : etcdOf(flags.etcd, [`--quota-backend-bytes=${QUOTA_BYTES}`]);
const results: { readonly system: System; readonly name: string; readonly seconds: number }[] = [];

function recorderOf(system: System, subject: Subject): Run["record"] {
  return async (name, work) => {
    const { result: seconds, used } = await withCpu(subject.pids, work);
    const cpuSeconds = [...used.values()].reduce((sum, us) => sum + us, 0) / 1e6;
    const cpu = used.size === 0 ? "" : `, ${number(cpuSeconds)} s of the servers' CPU`;
    say(`    ${system.name}: ${name}: ${number(seconds)} s${cpu}`);
    results.push({ system, name, seconds });
  };
}

function report(name: string, goal: number): void {
  const timesOf = (system?: System) =>
    results.filter((one) => one.system === system && one.name === name).map(({ seconds }) => seconds);
  const own = timesOf(rhea);
  if (own.length > 0) row({ name, unit: "s", measured: median(own), better: "less" });
  const ratios = timesOf(etcd).map((seconds, round) => (own[round] ?? NaN) / seconds);
  if (ratios.length > 0) row({ name: "    to etcd", unit: "times", measured: median(ratios), goal, better: "less" });
  if (ratios.length > 1) say(`    ${spread(ratios)} times in ${rounds} rounds`);
}

sayMachine(`large-keyspace: ${number(objects)} objects of 4 KiB${etcd === undefined ? "" : `, beside ${etcd.name}`}`);
await withGoProgram("./objects", async (program) => {
  for (let round = 0; round < rounds; round++)
    for (const part of chosen)
      for (const system of etcd === undefined ? [rhea] : [rhea, etcd])
        await system.use((subject) => part({ program, subject, record: recorderOf(system, subject) }));
});
for (const [name, goal] of Object.entries(GOALS)) report(name, goal);
