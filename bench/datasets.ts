/**
 * `npm run bench -- datasets`: fills several clusters once, keeps them running, and measures them in turns. README.md
 * lists the flags.
 */
import { parseArgs } from "node:util";
import { probeMachine } from "./kv/machine.js";
import { renderTable, summarize } from "./kv/results.js";
import { withSystems, type Load, type System } from "./kv/systems.js";
import { residentBytes } from "./processes.js";
import { say, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    systems: { type: "string", default: "etcd:400000,rhea:400000,keyspace:400000" },
    etcd: { type: "string", default: "etcd" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "5" },
    warmup: { type: "string", default: "1" },
    "warmup-rounds": { type: "string", default: "1" },
  },
});
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);
const warmup = wholeNumber("warmup", flags.warmup);

const warmupRounds = wholeNumber("warmup-rounds", flags["warmup-rounds"]);

const PEAK_PUTS: Load = { op: "put", outstanding: 256 };
const LOADS: readonly Load[] = [
  PEAK_PUTS,
  { op: "get", outstanding: 256 },
  { op: "put", outstanding: 1 },
  { op: "get", outstanding: 1 },
];

const anonymousMiB = ({ pids }: System): number =>
  [...pids.values()].reduce((sum, pid) => sum + (residentBytes(pid, "anonymous") ?? NaN), 0) / 2 ** 20;

async function measureAll(systems: readonly System[]): Promise<void> {
  const lines = [JSON.stringify({ event: "machine", ...probeMachine() })];
  say(lines.join());
  for (let round = 0; round < warmupRounds; round++)
    for (const load of LOADS) for (const system of systems) await system.measure(load);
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

await withSystems(flags.systems, { etcd: flags.etcd, seconds, warmup }, measureAll);
