/**
 * `npm run bench -- migration [--megabytes N] [--runs N]`: how long writes pause when an etcd moves into a keyspace, by
 * a cutover at two sizes and by a plain import.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { KeyspaceCluster } from "../e2e/harness/keyspace-cluster.js";
import { killAll } from "../e2e/harness/process.js";
import { stopEtcds } from "../e2e/harness/real-etcd.js";
import { Move } from "../e2e/migration/move.js";
import { median } from "./kv/results.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const SMALL_MEGABYTES = 2;

const { values: flags } = parseArgs({
  options: { megabytes: { type: "string", default: "200" }, runs: { type: "string", default: "3" } },
});
const largeMegabytes = wholeNumber("megabytes", flags.megabytes);
const runs = wholeNumber("runs", flags.runs);

async function withMove<T>(megabytes: number, use: (move: Move) => Promise<T>): Promise<T> {
  const cluster = new KeyspaceCluster();
  try {
    await cluster.open(3);
    const move = await Move.start(cluster, "moved", 3);
    await move.fill(megabytes);
    await move.enableAuth();
    return await use(move).finally(() => move.close());
  } finally {
    await stopEtcds();
    await cluster.close();
    await killAll();
  }
}

/** Resolves to the longest time between two acknowledged writes during the cutover. */
async function cutOver(move: Move): Promise<number> {
  const startMs = performance.now();
  await move.follow();
  const workload = await move.startWorkload();
  const copiedMs = performance.now();
  const { pauseMs } = await move.cutOver();
  const times = `copy ${number(copiedMs - startMs)} ms, cutover command ${number(performance.now() - copiedMs)} ms`;
  const { longestGapMs } = await workload.finish();
  say(`    ${times}; neither side took writes for ${pauseMs} ms, and the client waited ${longestGapMs} ms`);
  return longestGapMs;
}

async function importPlainly(move: Move): Promise<number> {
  const startMs = performance.now();
  const { code, err } = await move.rheactl("import").ended;
  assert.equal(code, 0, err);
  return performance.now() - startMs;
}

async function report(what: string, megabytes: number, use: (move: Move) => Promise<number>, goal?: number) {
  const pauses: number[] = [];
  while (pauses.length < runs) pauses.push(await withMove(megabytes, use));
  const measured = median(pauses);
  row({ name: `pause of ${what}, ${megabytes} MB`, unit: "ms", measured, goal, better: "less" });
  return measured;
}

sayMachine(`migration: 3 etcd members with auth, 3 stores and etcd's Go client on this machine, median of ${runs}`);
const plainMs = await report("a plain import", largeMegabytes, importPlainly);
const smallMs = await report("a cutover", SMALL_MEGABYTES, cutOver);
await report("a cutover", largeMegabytes, cutOver, Math.min(2 * smallMs, plainMs / 10));
