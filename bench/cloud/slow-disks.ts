/**
 * `npm run bench -- slow-disks`: latency at half of the first system's peak, while every fsync of every server is slow.
 */
import { parseArgs } from "node:util";
import { median, spread } from "../kv/results.js";
import { withSystems, type Load, type System } from "../kv/systems.js";
import { number, say, sayMachine, wholeNumber } from "../report.js";
import { interceptSyncs } from "./faults.js";

const { values: flags } = parseArgs({
  options: {
    systems: { type: "string", default: "etcd:10000,keyspace:10000,rhea:10000" },
    etcd: { type: "string", default: "etcd" },
    "delay-ms": { type: "string", default: "5" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "5" },
  },
});
const delayMs = wholeNumber("delay-ms", flags["delay-ms"]);
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);
const OUTSTANDING = 256;

const delaySyncs = await interceptSyncs("slow-disks");

/** The first system's peak rate. Measuring the others also warms them up. */
async function peakOf(systems: readonly System[], op: Load["op"]): Promise<number> {
  const peaks: number[] = [];
  for (const system of systems) {
    const { opsPerSec } = await system.measure({ op, outstanding: OUTSTANDING });
    say(`${system.name}: at most ${number(opsPerSec)} ${op}s/s`);
    peaks.push(opsPerSec);
  }
  return peaks[0] ?? NaN;
}

const describe = (us: readonly number[]): string =>
  `${number(median(us) / 1000)} ms (${spread(us.map((one) => one / 1000))})`.padEnd(26);

async function measureAll(systems: readonly System[]): Promise<void> {
  for (const { pids } of systems) for (const pid of pids.values()) delaySyncs(pid, delayMs);
  const peaks = { put: await peakOf(systems, "put"), get: await peakOf(systems, "get") };
  for (const ops of [["put"], ["get"], ["put", "get"]] as const) {
    const loads = ops.map((op) => ({ op, outstanding: OUTSTANDING, rate: peaks[op] / 2 / ops.length }));
    say(loads.map(({ op, rate }) => `${number(rate)} ${op}s/s`).join(" beside "));
    const cells: { label: string; p50us: number; p99us: number }[] = [];
    for (let round = 0; round < rounds; round++) {
      for (const system of systems) {
        const measure = async (load: Load) => ({ ...(await system.measure(load)), label: `${load.op} ${system.name}` });
        cells.push(...(await Promise.all(loads.map(measure))));
      }
    }
    for (const label of new Set(cells.map((cell) => cell.label).sort())) {
      const of = (field: "p50us" | "p99us"): string =>
        describe(cells.filter((cell) => cell.label === label).map((cell) => cell[field]));
      say(`  ${label.padEnd(22)} p50 ${of("p50us")} p99 ${of("p99us")}`.trimEnd());
    }
  }
}

sayMachine(`${delayMs} ms added to every fsync`);
await withSystems(flags.systems, { etcd: flags.etcd, seconds, warmup: 1 }, measureAll);
