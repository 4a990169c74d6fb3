/**
 * `npm run bench -- commands [--seconds N] [--keys N] [--only NAME,...]`: the CPU of every write command, relative to a
 * put of the same bytes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { PROCEDURES, writeCommands, type WriteCommand } from "./kv/commands.js";
import { median } from "./kv/results.js";
import { withCluster, type Subject } from "./kv/subject.js";
import { withCpu } from "./processes.js";
import { number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const OUTSTANDING = 256;
const GOAL = 1.3;
/** For what followers and LevelDB still do after the last answer. */
const SETTLE_MS = 60;

const { values: flags } = parseArgs({
  options: {
    seconds: { type: "string", default: "70" },
    keys: { type: "string", default: "4096" },
    only: { type: "string" },
  },
});
const seconds = wholeNumber("seconds", flags.seconds);
const keys = wholeNumber("keys", flags.keys);

/** CPU time per call, in microseconds. */
interface Cost {
  readonly all: number;
  readonly client: number;
}

/** Calls a command once for each of its keys. */
async function costOf({ pids }: Subject, { name, call, share = 1 }: WriteCommand): Promise<Cost> {
  const calls = Math.ceil(keys * share);
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < calls) if ((await call(next++)) === false) throw new Error(`${name} did not write`);
  };
  const { used } = await withCpu(new Map([...pids, ["client", process.pid]]), async () => {
    await Promise.all(Array.from({ length: OUTSTANDING }, work));
    await sleep(SETTLE_MS);
  });
  if (used.size <= pids.size) throw new Error("the CPU time of a process is not known: this needs Linux");
  return { all: [...used.values()].reduce((sum, us) => sum + us) / calls, client: (used.get("client") ?? 0) / calls };
}

function chosen(commands: readonly WriteCommand[]): readonly WriteCommand[] {
  const names = commands.map(({ name }) => name);
  const only = flags.only?.split(",") ?? names;
  for (const name of only) if (!names.includes(name)) refuse("only", name, `some of ${names.join(", ")}`);
  return commands.filter(({ name }) => only.includes(name));
}

async function compare(subject: Subject): Promise<void> {
  const { put, others } = writeCommands(subject.client, keys);
  const rows = chosen(others).map((command) => ({ command, pairs: [] as { put: Cost; own: Cost }[] }));
  const endMs = performance.now() + seconds * 1000;
  // The first round only warms up. Each command is compared with the puts just before it, which ran under the same
  // machine load.
  for (let round = 0; round < 2 || performance.now() < endMs; round++) {
    for (const { command, pairs } of rows) {
      if (round >= 2 && performance.now() >= endMs) break;
      const ofPut = await costOf(subject, put);
      if (command.before !== undefined) await costOf(subject, { name: command.name, call: command.before });
      const own = await costOf(subject, command);
      if (command.after !== undefined) await costOf(subject, { name: command.name, call: command.after });
      if (round > 0) pairs.push({ put: ofPut, own });
    }
  }
  const puts = rows.flatMap(({ pairs }) => pairs.map((pair) => pair.put));
  const describe = (costs: readonly Cost[]): string =>
    `${number(median(costs.map(({ all }) => all)))} us, ${number(median(costs.map(({ client }) => client)))} of them in the client`;
  say(`put: ${describe(puts)}`);
  for (const { command, pairs } of rows) {
    const ratios = pairs.map((pair) => pair.own.all / pair.put.all);
    row({ name: command.name, unit: "puts", measured: median(ratios), goal: GOAL, better: "less" });
    const spread = `${number(Math.min(...ratios))} to ${number(Math.max(...ratios))} in ${ratios.length} rounds`;
    say(`    ${describe(pairs.map(({ own }) => own))}; ${spread}`);
  }
}

sayMachine(`commands: one region, 3 stores on this machine, ${OUTSTANDING} calls at a time`);
await withCluster(compare, { procedures: PROCEDURES });
