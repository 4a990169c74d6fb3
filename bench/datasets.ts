/** `npm run bench -- datasets`: fills several clusters once, keeps them running, and measures them in turns. README.md lists the flags. */
import { parseArgs } from "node:util";
import { runLoad } from "@rhea/cli/load";
import { withLoadProgram } from "./etcd/load-program.js";
import { etcdOf } from "./etcd/subjects.js";
import { probeMachine } from "./kv/machine.js";
import { allRoutes, makeRegions } from "./kv/regions.js";
import { renderTable, summarize } from "./kv/results.js";
import { measure, storesMiB, withCluster } from "./kv/subject.js";
import { prepareBulkWorkload } from "./kv/workload.js";
import { residentBytes } from "./processes.js";
import { number, refuse, say, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    systems: { type: "string", default: "etcd:1000000,rhea:1000000" },
    etcd: { type: "string", default: "etcd" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "5" },
    warmup: { type: "string", default: "1" },
  },
});
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);
const warmup = wholeNumber("warmup", flags.warmup);

interface Spec {
  readonly name: string;
  readonly keys: number;
  /** Undefined leaves all splits to PD. */
  readonly regions: number | undefined;
}

/** With a `rate` per second, calls start on a fixed schedule. */
interface Load {
  readonly op: "put" | "get";
  readonly outstanding: number;
  readonly rate?: number;
}

interface System {
  readonly name: string;
  readonly pids: ReadonlyMap<string, number>;
  measure(load: Load): Promise<{ readonly opsPerSec: number; readonly p99us: number }>;
}

type Use = (system: System) => Promise<void>;

const PEAK_PUTS: Load = { op: "put", outstanding: 256 };
const LOADS: readonly Load[] = [PEAK_PUTS, { op: "get", outstanding: 256 }, { op: "put", outstanding: 1 }];

function parseSpec(name: string): Spec {
  if (!/^(etcd|rhea|rhea:[1-9]\d*):[1-9]\d*$/.test(name)) refuse("systems", name, "etcd:KEYS or rhea:KEYS[:REGIONS]");
  const [keys = 0, regions] = name.split(":").slice(1).map(Number);
  return { name, keys, regions };
}

function withRhea({ name, keys, regions }: Spec, use: Use): Promise<void> {
  return withCluster(async (subject) => {
    const { admin } = subject.client;
    if (regions !== undefined) {
      await admin.setClusterConfig({ loadSplitKeysPerSecond: 0, mergeLimit: 0 });
      await makeRegions(admin, regions);
    }
    const workload = await prepareBulkWorkload(subject.client, keys);
    await use({
      name,
      pids: subject.stores,
      async measure({ op, outstanding, rate }) {
        const load = rate === undefined ? { outstanding } : { perSecond: rate };
        await runLoad({ ...load, seconds: warmup }, workload[op]);
        const { perSecond, p50Ms, p99Ms, cpuUs } = await measure(subject, { ...load, seconds }, workload[op]);
        const state = { rssMiB: storesMiB(subject), regions: (await allRoutes(admin)).length };
        return { opsPerSec: perSecond, p50us: 1000 * p50Ms, p99us: 1000 * p99Ms, cpuUsPerOp: cpuUs, ...state };
      },
    });
  });
}

function withEtcd({ name, keys }: Spec, use: Use): Promise<void> {
  const etcd = etcdOf(flags.etcd);
  return withLoadProgram((run) =>
    etcd.use(async (subject) => {
      await run(subject, { keys, ops: "get", seconds: 1, warmup: 0 });
      await use({
        name,
        pids: subject.pids,
        async measure({ op, ...load }) {
          const [cell] = await run(subject, { ...load, ops: op, keys, seconds, warmup, prefill: false });
          if (cell?.errors !== 0) throw new Error(`${name}: ${op}s failed`);
          return cell;
        },
      });
    }),
  );
}

const anonymousMiB = ({ pids }: System): number =>
  [...pids.values()].reduce((sum, pid) => sum + (residentBytes(pid, "anonymous") ?? NaN), 0) / 2 ** 20;

async function measureAll(systems: readonly System[]): Promise<void> {
  const lines = [JSON.stringify({ event: "machine", ...probeMachine() })];
  for (let round = 1; round <= rounds; round++) {
    let rate: number | undefined;
    for (const load of LOADS) {
      for (const system of systems) {
        const cell = await system.measure(load);
        rate ??= cell.opsPerSec / 2;
        const halfLoadP99us = load === PEAK_PUTS ? (await system.measure({ ...load, rate })).p99us : undefined;
        const all = { ...load, ...cell, peer: system.name, round, halfLoadP99us, anonymousMiB: anonymousMiB(system) };
        const line = JSON.stringify(all, (_, value: unknown) =>
          typeof value === "number" ? Math.round(value) : value,
        );
        lines.push(line);
        say(line);
      }
    }
  }
  say(`\n${renderTable(summarize(lines.join("\n")))}`);
}

function startAll([spec, ...rest]: readonly Spec[], started: readonly System[]): Promise<void> {
  if (spec === undefined) return measureAll(started);
  const beginMs = performance.now();
  return (spec.name.startsWith("etcd") ? withEtcd : withRhea)(spec, (system) => {
    say(`${spec.name} started and filled in ${number((performance.now() - beginMs) / 1000)} s`);
    return startAll(rest, [...started, system]);
  });
}

await startAll(flags.systems.split(",").map(parseSpec), []);
