/**
 * The load generator for benchmarks: closed-loop (each response starts the next call) or open-loop (calls start on a
 * schedule).
 */
import { RheaError } from "@rhea/common";
import { Latencies } from "./latencies.js";

/** What is measured. */
export interface Operation {
  /** `startMs`: when the call was due, by `performance.now()`. */
  call(startMs: number): Promise<unknown>;
  /** Throws if the response is wrong. Separate from `call`, to save a promise per operation. */
  check?(response: unknown): void;
}

/**
 * `outstanding` calls at a time, or `perSecond` calls however many wait. Ends after `seconds`, or earlier on `signal`.
 */
export type Load = { readonly seconds: number; readonly signal?: AbortSignal } & (
  | { readonly outstanding: number }
  | { readonly perSecond: number }
);

/** What a run measured. */
export interface LoadResult {
  readonly operations: number;
  readonly seconds: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The longest time in which no call at all was answered. */
  readonly longestPauseMs: number;
}

/** The state of one call in flight. Slots are reused, so that the load loop itself allocates nothing. */
interface Slot {
  startMs: number;
  readonly onResponse: (response: unknown) => void;
}

/**
 * As {@link generateLoad}, with latencies. In an open loop they count from the planned start, so they include up to 1
 * ms of waiting for the timer.
 */
export async function runLoad(load: Load, operation: Operation): Promise<LoadResult> {
  const latencies = new Latencies();
  const result = await generateLoad(load, operation, latencies);
  return { ...result, p50Ms: latencies.quantile(0.5), p99Ms: latencies.quantile(0.99) };
}

/** Runs a load and waits for its last response. The first failure ends the run. */
export async function generateLoad(
  load: Load,
  operation: Operation,
  latencies?: Latencies,
): Promise<Omit<LoadResult, "p50Ms" | "p99Ms">> {
  const idle: Slot[] = [];
  const beginMs = performance.now();
  const isClosed = "outstanding" in load;
  // Setting this to 0 stops new calls.
  let endMs = load.signal?.aborted === true ? 0 : beginMs + load.seconds * 1000;
  let [lastResponseMs, longestPauseMs, sent, completed] = [beginMs, 0, 0, 0];
  let timer: NodeJS.Timeout | undefined;
  load.signal?.addEventListener("abort", () => (endMs = 0));
  await new Promise<void>((resolve, reject) => {
    const fail = (cause: unknown): void => {
      endMs = 0;
      const { code, message } = RheaError.from(cause);
      reject(new RheaError(code, `an operation failed after ${completed} had succeeded: ${message}`, { cause }));
    };
    const send = (slot: Slot, startMs: number): void => {
      slot.startMs = startMs;
      sent++;
      operation.call(startMs).then(slot.onResponse, fail);
    };
    const newSlot = (): Slot => {
      const onResponse = (response: unknown): void => {
        try {
          operation.check?.(response);
        } catch (error) {
          fail(error);
          return;
        }
        const nowMs = performance.now();
        completed++;
        latencies?.add(nowMs - slot.startMs);
        longestPauseMs = Math.max(longestPauseMs, nowMs - lastResponseMs);
        lastResponseMs = nowMs;
        if (!isClosed) idle.push(slot);
        else if (nowMs < endMs) send(slot, nowMs);
        else if (completed === sent) resolve();
      };
      const slot: Slot = { startMs: 0, onResponse };
      return slot;
    };
    const sendDue = (perSecond: number): void => {
      const nowMs = performance.now();
      for (let dueMs; (dueMs = beginMs + (sent * 1000) / perSecond) < Math.min(nowMs, endMs);)
        send(idle.pop() ?? newSlot(), dueMs);
      if (nowMs >= endMs && completed === sent) resolve();
    };
    if (isClosed) while (sent < load.outstanding) send(newSlot(), beginMs);
    else timer = setInterval(sendDue, 1, load.perSecond);
  }).finally(() => clearInterval(timer));
  const seconds = (performance.now() - beginMs) / 1000;
  return { operations: sent, seconds, perSecond: sent / seconds, longestPauseMs };
}
