/**
 * `npm run bench -- matrix`: operations by calls outstanding by regions, as JSON lines, a table and a chart. README.md
 * lists the flags.
 */
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { runLoad, type Operation } from "@rhea/cli/load";
import { renderChart } from "./kv/chart.js";
import { probeMachine } from "./kv/machine.js";
import { makeRegions } from "./kv/regions.js";
import { renderTable, summarize } from "./kv/results.js";
import { measure, storesMiB, withCluster, withTlsCluster, type Subject } from "./kv/subject.js";
import { prepareWorkload } from "./kv/workload.js";
import { number, refuse, say, wholeNumber } from "./report.js";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true, // the further files of --with
  options: {
    ops: { type: "string", default: "put,get" },
    outstanding: { type: "string", default: "1,32,256,1024" },
    regions: { type: "string", default: "1,24" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "5" },
    warmup: { type: "string", default: "2" },
    tls: { type: "boolean", default: false },
    "half-load": { type: "boolean", default: false },
    out: { type: "string" },
    with: { type: "string", multiple: true, default: [] },
    from: { type: "string" },
  },
});
const list = (name: "outstanding" | "regions") => flags[name].split(",").map((each) => wholeNumber(name, each));
const ops = flags.ops.split(",").map((op) => (op === "put" || op === "get" ? op : refuse("ops", op, "put or get")));
const depths = list("outstanding");
const regionCounts = list("regions");
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);
const warmup = wholeNumber("warmup", flags.warmup);

const tenths = (value: number): number => Math.round(value * 10) / 10;
const us = (ms: number): number => Math.round(ms * 1000);

async function measureCell(subject: Subject, operation: Operation, outstanding: number) {
  await runLoad({ outstanding, seconds: warmup }, operation);
  const result = await measure(subject, { outstanding, seconds }, operation);
  const cell = {
    ops: result.operations,
    opsPerSec: Math.round(result.perSecond),
    p50us: us(result.p50Ms),
    p99us: us(result.p99Ms),
    cpuUsPerOp: tenths(result.cpuUs),
    cpuUsPerOpByProcess: Object.fromEntries(result.cpuUsByProcess.map(([name, each]) => [name, tenths(each)])),
    rssMiB: Math.round(storesMiB(subject)),
  };
  if (!flags["half-load"] || outstanding < Math.max(...depths)) return cell;
  const half = await runLoad({ perSecond: result.perSecond / 2, seconds }, operation);
  return { ...cell, halfLoadOpsPerSec: Math.round(half.perSecond), halfLoadP99us: us(half.p99Ms) };
}

/** Writes each line at once, so that a run that fails leaves what it has measured. */
async function measureAll(file: string): Promise<void> {
  writeFileSync(file, `${JSON.stringify({ peer: "rhea", event: "machine", ...probeMachine() })}\n`);
  for (let round = 1; round <= rounds; round++)
    for (const regions of regionCounts)
      await (flags.tls ? withTlsCluster : withCluster)(async (subject: Subject) => {
        const peer = `rhea${regions > 1 ? `-${regions}` : ""}${flags.tls ? "-tls" : ""}`;
        const workload = await prepareWorkload(subject.client);
        await makeRegions(subject.client.admin, regions);
        for (const op of ops)
          for (const outstanding of depths) {
            const cell = await measureCell(subject, workload[op], outstanding);
            appendFileSync(file, `${JSON.stringify({ peer, op, outstanding, round, ...cell })}\n`);
            say(`round ${round} of ${rounds}, ${peer}, ${op} ${outstanding}: ${number(cell.opsPerSec)}/s`);
          }
      });
}

// Read first: a wrong name must not show only after the measurement.
const others = [...flags.with, ...positionals].map((file) => readFileSync(file, "utf8"));
const out = flags.out ?? mkdtempSync(join(tmpdir(), "rhea-matrix-"));
mkdirSync(out, { recursive: true });
say(`results go to ${out}`);
const file = flags.from ?? join(out, "matrix.jsonl");
if (flags.from === undefined) await measureAll(file);
const results = summarize([readFileSync(file, "utf8"), ...others].join("\n"));
writeFileSync(join(out, "matrix.md"), renderTable(results));
writeFileSync(join(out, "matrix.svg"), renderChart(results));
say(`\n${renderTable(results)}`);
