/** The process behind bulk-client.ts. It runs one job at a time, and ends with its parent. */
import { setTimeout as sleep } from "node:timers/promises";
import { createValues, generateLoad, type Load } from "@rhea/cli/load";
import { connect } from "@rhea/client/env-node";
import { RheaError, retry } from "@rhea/common";
import { BULK_RANGE, bulkKey, bulkRows, type DataSet } from "./rows.js";

/** `verify` needs ascending keys. `put` and `get` choose among `keys` indexes that are `stride` apart. */
export type Job =
  | { readonly kind: "load"; readonly from: number; readonly to: number }
  | { readonly kind: "verify"; readonly keys: number }
  | { readonly kind: "put" | "get"; readonly keys: number; readonly stride?: number; readonly load: Load };

export interface Report {
  /** Keys of the current job. */
  readonly done: number;
  /** Since the process started: keys that loads have written, and failed calls. */
  readonly loaded: number;
  readonly failures: number;
  /** Present once the job has ended. */
  readonly seconds?: number;
  readonly error?: string;
}

const BATCH_BYTES = 2 ** 17;
const LOADERS = 8;
const VERIFIERS = 4;
const REPORT_MS = 100;
const RETRY_LIMIT_MS = 300_000;
const PRINTED_FAILURES = 10;

const { pd, data } = JSON.parse(process.argv[2] ?? "") as { pd: string[]; data: DataSet };
const client = await connect({ pd, timeoutMs: 60_000 });
const nextValue = createValues(data.valueBytes);
const counts = { done: 0, loaded: 0, failures: 0 };
const report = (more: Partial<Report> = {}): void => void process.send?.({ ...counts, ...more });

function countFailure(error: unknown): void {
  if (counts.failures++ < PRINTED_FAILURES) process.stdout.write(`    bulk client: ${String(error)}\n`);
}

async function withRetries(call: () => Promise<unknown>): Promise<void> {
  const deadlineMs = performance.now() + RETRY_LIMIT_MS;
  await retry(call, {
    isRetryable: (_, thrown) => thrown instanceof RheaError && performance.now() <= deadlineMs,
    beforeRetry(error) {
      countFailure(error);
      return sleep(100);
    },
  });
}

/** Divides a range of indexes into batches of about `bytes`, which concurrent callers take in order. */
async function inBatches(
  { from, to, bytes, callers }: Record<"from" | "to" | "bytes" | "callers", number>,
  use: (first: number, count: number) => Promise<void>,
): Promise<void> {
  let next = from;
  const work = async (): Promise<void> => {
    while (next < to) {
      const [first, count] = [next, Math.min(Math.ceil(bytes / data.valueBytes), to - next)];
      next += count;
      await withRetries(() => use(first, count));
      counts.done += count;
    }
  };
  await Promise.all(Array.from({ length: callers }, work)).finally(() => (next = to));
}

async function write(first: number, count: number): Promise<void> {
  await client.putAll(bulkRows(data, first, count));
  counts.loaded += count;
}

async function verify(first: number, count: number, keys: number): Promise<void> {
  const rows = bulkRows(data, first, count);
  const start = first === 0 ? BULK_RANGE[0] : bulkKey(data, first);
  const end = first + count === keys ? BULK_RANGE[1] : bulkKey(data, first + count);
  let at = 0;
  for await (const { key, value } of client.iterator({ start, end })) {
    const [found, expected] = [Buffer.from(key).toString(), rows[at++]];
    if (found !== expected?.key) throw new Error(`found ${found}, expected ${expected?.key ?? "no further key"}`);
    if (!expected.value.equals(value)) throw new Error(`${found} has a wrong value`);
  }
  if (at < count) throw new Error(`${bulkKey(data, first + at)} is missing`);
}

function run(job: Job): Promise<unknown> {
  if (job.kind === "load") return inBatches({ ...job, bytes: BATCH_BYTES, callers: LOADERS }, write);
  if (job.kind === "verify") {
    const batches = { from: 0, to: job.keys, bytes: 64 * BATCH_BYTES, callers: VERIFIERS };
    return inBatches(batches, (first, count) => verify(first, count, job.keys));
  }
  const { kind, keys, stride = 1, load } = job;
  const anyKey = (): string => bulkKey(data, stride * Math.floor(Math.random() * keys));
  const onResponse = (response: unknown): void => {
    if (kind === "get" && response === undefined) throw new Error("a get did not find a key that was written");
    counts.done++;
  };
  const call = (): Promise<unknown> => (kind === "get" ? client.get(anyKey()) : client.put(anyKey(), nextValue()));
  return generateLoad(load, { call: () => call().then(onResponse, countFailure) });
}

process.on("disconnect", () => process.exit());
process.on("message", (job: Job) => {
  counts.done = 0;
  const [beginMs, timer] = [performance.now(), setInterval(report, REPORT_MS)];
  const end = (more: Partial<Report>): void => {
    clearInterval(timer);
    report({ seconds: (performance.now() - beginMs) / 1000, ...more });
  };
  run(job).then(
    () => end({}),
    (error: unknown) => end({ error: String(error) }),
  );
});
report({ seconds: 0 });
