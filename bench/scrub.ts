/** `npm run bench -- scrub`: what verifying LevelDB's tables costs at a start, and at the peak rates. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { runLoad } from "@rhea/cli/load";
import { silentLogger } from "@rhea/common";
import { openLevelKv } from "@rhea/store/env-node";
import { measure, withCluster } from "./kv/subject.js";
import { prepareBulkWorkload } from "./kv/workload.js";
import { withCpu } from "./processes.js";
import { number, say, sayMachine, spread, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "10" },
  },
});
const rounds = wholeNumber("rounds", flags.rounds);
const load = { outstanding: 256, seconds: wholeNumber("seconds", flags.seconds) };
const ROW_BYTES = 1_024;
const BATCH_ROWS = 4_096;

async function secondsToOpen(directory: string, isScrubbed: boolean): Promise<number> {
  if (isScrubbed) writeFileSync(join(directory, "UNVERIFIED"), ""); // as after an early crash
  const beganMs = performance.now();
  const scrub = { bytesPerSecond: 4 << 20, logger: silentLogger };
  const kv = await openLevelKv({ directory, ...(isScrubbed && { scrub }) });
  const seconds = (performance.now() - beganMs) / 1_000;
  await kv.close();
  return seconds;
}

/** Opens a GiB of incompressible rows with and without the verification, in turns. */
async function measureStart(directory: string): Promise<void> {
  const kv = await openLevelKv({ directory });
  for (let row = 0; row < 2 ** 30 / ROW_BYTES;) {
    const batch = kv.batch();
    for (let left = BATCH_ROWS; left > 0; left--) batch.put(String(row++).padStart(16, "0"), randomBytes(ROW_BYTES));
    await kv.write(batch);
  }
  await kv.reclaim("", "");
  await kv.close();
  const added: number[] = [];
  while (added.length < rounds)
    added.push((await secondsToOpen(directory, true)) - (await secondsToOpen(directory, false)));
  say(`a start: ${spread(added)} s more for a GiB in the page cache`);
}

/** Node names its threads from version 24 on. */
function scrubberThreads(pids: Iterable<number>): Map<string, string> {
  const threads = [...pids].flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((tid) => `${pid}/task/${tid}`));
  const found = threads.filter((thread) => readFileSync(`/proc/${thread}/comm`, "utf8") === "scrubber\n");
  if (found.length === 0) throw new Error("no thread is named scrubber: this benchmark needs Linux");
  return new Map(found.map((thread) => [thread, thread]));
}

sayMachine("verifying tables");
const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
await measureStart(folder).finally(() => rmSync(folder, { recursive: true }));
await withCluster(async (subject) => {
  const workload = await prepareBulkWorkload(subject.client, wholeNumber("keys", flags.keys));
  const threads = scrubberThreads(subject.pids.values());
  for (const name of ["put", "get"] as const) {
    await runLoad(load, workload[name]);
    const [rates, percents]: [number[], number[]] = [[], []];
    while (rates.length < rounds) {
      const { result, used } = await withCpu(threads, () => measure(subject, load, workload[name]));
      rates.push(result.perSecond);
      percents.push((100 * [...used.values()].reduce((sum, us) => sum + us)) / (result.cpuUs * result.operations));
    }
    say(
      `${name}s, up to ${number(Math.max(...rates))} a second: the scrubbers take ${spread(percents)}% of the CPU time`,
    );
  }
});
