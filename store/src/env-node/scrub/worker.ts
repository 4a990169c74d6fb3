/**
 * The scrubber's thread. It is started from text (gen/worker-source.ts), because an application that embeds a store may
 * be bundled into one file. Run `npm run generate` after changing anything that this file imports.
 */
import { parentPort, workerData } from "node:worker_threads";
import type { ScrubReport, ScrubRequest, ScrubWorkerData } from "./messages.js";
import { DamageFound, Scrubber, verifyDatabase } from "./scrubber.js";

const POLL_MS = 100;
/** A small database is not verified more often than this. */
const MIN_PASS_MS = 1_000;
const PROGRESS_MS = 5_000;

const { directory, bytesPerSecond, maxHeldTables } = workerData as ScrubWorkerData;
let scrubber: Scrubber | undefined;
let isDamaged = false;
/** When the budget allows the next table, and when the next pass may begin. */
const due = { tableMs: 0, passMs: 0 };

const report = (message: ScrubReport): void => parentPort?.postMessage(message);

function attempt(step: () => void): void {
  try {
    if (!isDamaged) step();
  } catch (error) {
    isDamaged = error instanceof DamageFound;
    report(error instanceof DamageFound ? { kind: "damage", damage: error.damage } : failure(error));
  }
}

const failure = (error: unknown): ScrubReport => ({ kind: "failure", message: (error as Error).message });

function verifyAll(): void {
  let reportedMs = performance.now();
  verifyDatabase(directory, (doneBytes, totalBytes) => {
    if (doneBytes < totalBytes && performance.now() - reportedMs < PROGRESS_MS) return;
    reportedMs = performance.now();
    report({ kind: "progress", doneBytes, totalBytes });
  });
}

function releaseCompacted(): void {
  (scrubber ??= new Scrubber(directory, maxHeldTables)).releaseCompacted();
}

function verifyWithinBudget(): void {
  const nowMs = performance.now();
  due.tableMs = Math.max(due.tableMs, nowMs - POLL_MS);
  while (scrubber !== undefined && due.tableMs <= nowMs && performance.now() < nowMs + POLL_MS) {
    if (scrubber.isBetweenPasses) {
      if (nowMs < due.passMs) return;
      due.passMs = nowMs + MIN_PASS_MS;
    }
    due.tableMs += (1_000 * scrubber.verifyNext()) / bytesPerSecond;
    if (scrubber.isBetweenPasses) report({ kind: "pass" });
  }
}

function start(): void {
  due.passMs = performance.now() + MIN_PASS_MS;
  setInterval(() => {
    attempt(releaseCompacted);
    attempt(verifyWithinBudget);
  }, POLL_MS);
  releaseCompacted();
}

parentPort?.on("message", (request: ScrubRequest) => {
  attempt({ verifyAll, start, releaseCompacted }[request]);
  report({ kind: "done" });
});
