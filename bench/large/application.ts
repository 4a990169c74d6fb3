/** A small application that shares the cluster with the bulk data: 10 puts and 10 gets a second on keys of its own. */
import { randomBytes, randomInt } from "node:crypto";
import { Latencies } from "@rhea/cli/load";
import type { RheaClient } from "@rhea/client";
import { until } from "../../e2e/harness/process.js";
import { splitFurther } from "../kv/regions.js";
import { number, say } from "../report.js";
import { ROW_OVERHEAD_BYTES } from "./rows.js";

export const APPLICATION_KEYS = 12_000;
const [KEY_BYTES, VALUE_BYTES] = [8, 100];
export const APPLICATION_BYTES = APPLICATION_KEYS * (KEY_BYTES + VALUE_BYTES + ROW_OVERHEAD_BYTES);
/** The client's default. The benchmarks' own client has a longer one. */
export const DEFAULT_TIMEOUT = { timeoutMs: 10_000 } as const;
const INTERVAL_MS = 50;

const keyOf = (index: number): string => String(index).padStart(KEY_BYTES, "0");

/** Writes the keys. Half of them get their own region, and the others share one with the bulk data. */
export async function prepareApplication(client: RheaClient): Promise<void> {
  const value = Buffer.alloc(VALUE_BYTES);
  await client.putAll(Array.from({ length: APPLICATION_KEYS }, (_, index) => ({ key: keyOf(index), value })));
  await until("the application's keys are split", () => splitFurther(client.admin, [keyOf(APPLICATION_KEYS / 2)]));
}

/** The calls of one phase. */
export class Application {
  readonly put = new Latencies();
  readonly get = new Latencies();
  failures = 0;
  readonly #calls: Promise<void>[] = [];
  #timer: NodeJS.Timeout | undefined;

  start(client: RheaClient): void {
    const next = (): void => void this.#calls.push(this.#call(client, this.#calls.length % 2 ? "put" : "get"));
    this.#timer = setInterval(next, INTERVAL_MS);
    next();
  }

  /** Waits for the calls in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#calls);
  }

  describe(): string {
    const times = (op: Latencies) => [0.5, 0.99].map((q) => number(op.quantile(q))).join("/");
    return `application p50/p99: put ${times(this.put)} ms, get ${times(this.get)} ms, ${this.failures} failed`;
  }

  async #call(client: RheaClient, op: "put" | "get"): Promise<void> {
    const [key, beginMs] = [keyOf(randomInt(APPLICATION_KEYS)), performance.now()];
    try {
      if (op === "put") await client.put(key, randomBytes(VALUE_BYTES), DEFAULT_TIMEOUT);
      else if ((await client.get(key, DEFAULT_TIMEOUT)) === undefined) throw new Error(`${key} is missing`);
    } catch (error) {
      if (this.failures++ === 0) say(`    application: ${String(error)}`);
    }
    this[op].add(performance.now() - beginMs);
  }
}
