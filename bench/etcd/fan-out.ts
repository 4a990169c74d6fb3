/** The time from sending a put until the last of many watchers has its event. */
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../e2e/harness/process.js";
import { number, row, say } from "../report.js";
import { Connection } from "../../e2e/harness/etcd-connection.js";
import { RHEA, type Subject, type System } from "./subjects.js";

/** As many as a kube-apiserver has on one stream. */
const PER_STREAM = 100;
const KEY = "watched";
const PAUSE_MS = 50;

interface Settings {
  readonly watchers: number;
  readonly seconds: number;
  readonly warmup: number;
}

/** Gives the milliseconds of each round, in rising order. */
async function measure({ endpoints }: Subject, { watchers, seconds, warmup }: Settings): Promise<number[]> {
  const connect = (index: number) => new Connection(endpoints[index % endpoints.length] ?? "");
  const writer = connect(0);
  const readers = Array.from({ length: Math.ceil(watchers / PER_STREAM) }, (_, index) => connect(index));
  let [seen, lastMs] = [0, 0];
  try {
    for (const [index, reader] of readers.entries()) {
      await reader.watch({ key: Buffer.from(KEY) }, Math.min(PER_STREAM, watchers - index * PER_STREAM), (response) => {
        seen += response.events.length;
        lastMs = performance.now();
      });
    }
    const times: number[] = [];
    const warmMs = performance.now() + warmup * 1000;
    for (let round = 1; times.length === 0 || performance.now() < warmMs + seconds * 1000; round++) {
      const beginMs = performance.now();
      await writer.put(KEY, Buffer.alloc(100, round));
      await until("each watcher has the event once", () => Promise.resolve(seen === round * watchers));
      if (beginMs >= warmMs) times.push(lastMs - beginMs);
      await sleep(PAUSE_MS);
    }
    return times.sort((a, b) => a - b);
  } finally {
    for (const connection of [writer, ...readers]) connection.close();
  }
}

export async function fanOut(system: System, settings: Settings): Promise<void> {
  const times = await system.use((subject) => measure(subject, settings));
  const name = `${system.name}: one event to ${number(settings.watchers)} watchers`;
  const goal = system === RHEA ? 50 : undefined;
  row({ name, unit: "ms", measured: times[times.length >> 1] ?? NaN, goal, better: "less" });
  say(`    median of ${times.length}; the slowest took ${number(times.at(-1) ?? NaN)} ms`);
}
