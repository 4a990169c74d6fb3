/** `rheactl bench`: generates load on temporary keys, and prints throughput and latency. */
import { RheaError } from "@rhea/common";
import type { RheaClient } from "@rhea/client";
import { isTransient, printText, type CommandContext } from "../commands/context.js";
import { withScratch, type Scratch } from "../commands/scratch.js";
import { createValues, generateLoad } from "../load/index.js";
import { renderReport, reportOf, BenchStats } from "./report.js";
import { keyChooser, kindAt, workloadOf, type BenchOptions, type CallKind, type Workload } from "./workload.js";

/**
 * Limits on in-flight writes while preloading. Stores take large writes one by one, and each write's deadline runs
 * while it waits.
 */
const PRELOAD_CALLS = 256;
const PRELOAD_BYTES = 1 << 20;

type Calls = Readonly<Record<CallKind, (keyNumber: number) => Promise<unknown>>>;

/** Runs the command. After the result it throws the first failed call's error, or CANCELLED if it was interrupted. */
export async function bench(context: CommandContext, options: BenchOptions): Promise<void> {
  const workload = workloadOf(options);
  const client = await context.client();
  const stats = new BenchStats();
  const where = { name: "bench", base: options.prefix };
  const { result, isInterrupted, cleanupError } = await withScratch(context, where, async (scratch) => {
    const calls = callsOf(client, workload, scratch);
    if (workload.mix.put < 1) await preload(calls, workload, scratch);
    const seconds = scratch.signal.aborted ? 0 : await measure(calls, workload, scratch, stats);
    return reportOf(workload, scratch.prefix, stats, seconds);
  });
  await printText(context, { ...result, interrupted: isInterrupted }, renderReport(result));
  const { firstError, failed, notSent } = stats;
  if (isInterrupted) throw new RheaError("CANCELLED", `bench: interrupted after ${result.seconds} s`);
  if (firstError !== undefined) {
    throw new RheaError(firstError.code, `bench: ${failed.all} calls failed, the first with: ${firstError.message}`);
  }
  if (notSent > 0) {
    const why = `${workload.maxInFlight} were waiting for an answer`;
    throw new RheaError("SERVER_BUSY", `bench: ${notSent} calls were not sent because ${why}: lower --rate`);
  }
  if (cleanupError !== undefined) throw cleanupError;
}

function callsOf(client: RheaClient, { keys, valueBytes, scanLength }: Workload, { prefix, end }: Scratch): Calls {
  const digits = String(keys - 1).length;
  const keyOf = (keyNumber: number): string => prefix + String(keyNumber).padStart(digits, "0");
  const nextValue = createValues(valueBytes);
  // A read that finds nothing is fast, and would skew the results.
  const lost = (keyNumber: number) =>
    new RheaError("NOT_FOUND", `bench: ${keyOf(keyNumber)} was written and is gone: see whether rheactl check passes`);
  return {
    put: (keyNumber) => client.put(keyOf(keyNumber), nextValue()),
    async get(keyNumber) {
      if ((await client.get(keyOf(keyNumber))) === undefined) throw lost(keyNumber);
    },
    async scan(keyNumber) {
      if ((await client.scan({ start: keyOf(keyNumber), end, limit: scanLength })).length === 0) throw lost(keyNumber);
    },
  };
}

/** Writes every key once. */
async function preload(calls: Calls, { keys, valueBytes }: Workload, scratch: Scratch): Promise<void> {
  let next = 0;
  let failure: RheaError | undefined;
  const work = async (): Promise<void> => {
    while (next < keys && failure === undefined && !scratch.signal.aborted) {
      scratch.progress.show(`writing the keys: ${next} of ${keys}`);
      await calls.put(next++).catch((thrown: unknown) => {
        const error = RheaError.from(thrown);
        scratch.writeFailed(error);
        failure ??= error;
      });
    }
  };
  await Promise.all(Array.from({ length: Math.min(PRELOAD_CALLS, Math.ceil(PRELOAD_BYTES / (valueBytes + 1))) }, work));
  if (failure !== undefined) throw failure;
}

/**
 * Runs the load and returns its duration in seconds. Transient errors are counted. Any other ends the run, once
 * in-flight calls have finished.
 */
async function measure(calls: Calls, workload: Workload, scratch: Scratch, stats: BenchStats): Promise<number> {
  const { mix, loadModel, seconds, maxInFlight } = workload;
  const nextKey = keyChooser(workload.distribution, workload.keys, Math.random);
  const stop = new AbortController();
  scratch.signal.addEventListener("abort", () => stop.abort());
  const beginMs = performance.now();
  let [inFlight, shownSecond] = [0, -1];
  let failure: RheaError | undefined;
  const call = async (startMs: number): Promise<void> => {
    const second = Math.floor((startMs - beginMs) / 1_000);
    if (second > shownSecond) {
      shownSecond = second;
      scratch.progress.show(`${second} of ${seconds} s: ${stats.succeeded} calls, ${stats.failed.all} failed`);
    }
    if (inFlight >= maxInFlight) {
      stats.notSent++;
      return;
    }
    const kind = kindAt(mix, Math.random());
    inFlight++;
    try {
      await calls[kind](nextKey());
      stats.succeed(kind, performance.now() - startMs);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      stats.fail(kind, error);
      if (kind === "put") scratch.writeFailed(error);
      if (!isTransient(error)) failure ??= error;
      if (failure !== undefined) stop.abort();
    }
    inFlight--;
  };
  const result = await generateLoad({ ...loadModel, seconds, signal: stop.signal }, { call });
  if (failure !== undefined) throw failure;
  return result.seconds;
}
