/**
 * `npm run bench -- soak [--minutes N | --seconds N] [--value-bytes N]`: memory and pauses under full put load.
 * Resident memory also counts Node's binary once per store, and the tables that a
 * compaction has mapped, which are page cache.
 */
import { parseArgs } from "node:util";
import { runLoad } from "@rhea/cli/load";
import { withCluster } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { residentBytes } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const OUTSTANDING = 256;

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    seconds: { type: "string" },
    "value-bytes": { type: "string", default: "100" },
  },
});
const seconds =
  flags.seconds === undefined ? 60 * wholeNumber("minutes", flags.minutes) : wholeNumber("seconds", flags.seconds);
const valueBytes = wholeNumber("value-bytes", flags["value-bytes"]);

/** The mean of the second (1) or last (2) third. */
function meanOfThird(samples: readonly number[], third: number): number {
  const part = samples.slice((samples.length * third) / 3, (samples.length * (third + 1)) / 3);
  return part.reduce((sum, each) => sum + each, 0) / part.length;
}

sayMachine(`soak: ${seconds} s of puts, ${OUTSTANDING} at a time`);
await withCluster(async (subject) => {
  const { put } = await prepareWorkload(subject.client, { valueBytes });
  const storesMiB = (part: "anonymous" | "all"): number =>
    [...subject.stores.values()].reduce((sum, pid) => sum + (residentBytes(pid, part) ?? NaN), 0) / 2 ** 20;
  const samplesMiB: number[] = [];
  let peakResidentMiB = 0;
  const sample = (): void => {
    samplesMiB.push(storesMiB("anonymous"));
    peakResidentMiB = Math.max(peakResidentMiB, storesMiB("all"));
  };
  // Every second, and at least ten times per third.
  const sampler = setInterval(sample, Math.min(1, seconds / 30) * 1000).unref();
  let pauseMs = 0;
  for (let done = 0; done < seconds; done += 60) {
    const load = { outstanding: OUTSTANDING, seconds: Math.min(60, seconds - done) };
    const { perSecond, longestPauseMs } = await runLoad(load, put);
    pauseMs = Math.max(pauseMs, longestPauseMs);
    const figures = `${number(perSecond)}/s, ${number(storesMiB("anonymous"))} MiB, longest pause ${number(longestPauseMs)} ms`;
    say(`    minute ${done / 60 + 1}: ${figures}`);
  }
  clearInterval(sampler);
  const change = Math.abs(meanOfThird(samplesMiB, 2) / meanOfThird(samplesMiB, 1) - 1) * 100;
  const peakMiB = samplesMiB.reduce((most, each) => Math.max(most, each), 0);
  row({ name: "change of memory, second to last third", unit: "%", measured: change, goal: 10, better: "less" });
  row({ name: "longest pause", unit: "ms", measured: pauseMs, goal: 50, better: "less" });
  row({ name: "peak anonymous memory of three stores", unit: "MiB", measured: peakMiB, better: "less" });
  row({
    name: "peak resident memory, with mapped files",
    unit: "MiB",
    measured: peakResidentMiB,
    goal: 400,
    better: "less",
  });
});
