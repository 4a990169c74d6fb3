/** The noisy-neighbour benchmark: one tenant's put latency alone, and while another tenant overloads the cluster. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { runLoad } from "@rhea/cli/load";
import { number, row, say } from "../report.js";
import { Connection } from "../../e2e/harness/etcd-connection.js";
import type { Subject, System } from "./subjects.js";

/** On a fixed schedule, so that a stall counts for every put that it delays. */
const PUTS_PER_SECOND = 200;

interface Settings {
  readonly watchers: number;
  readonly listMb: number;
  readonly putBytes: number;
  readonly seconds: number;
  readonly warmup: number;
}

/** What the hostile tenant's process is told, as JSON in its argument. */
export interface Orders {
  readonly endpoint: string;
  readonly keyspace: string | undefined;
  readonly watchers: number;
  readonly listMb: number;
  readonly putBytes: number;
}

async function measure(subject: Subject, { seconds, warmup, ...sizes }: Settings) {
  const [endpoint = ""] = subject.endpoints;
  const orders: Orders = { ...sizes, endpoint, keyspace: await subject.addTenant() };
  // It collects garbage four times a second. With Node's four threads, that alone would take all cores from the stores.
  const execArgv = [...process.execArgv, "--v8-pool-size=1"];
  const hostile = fork(new URL("../etcd-hostile.ts", import.meta.url), [JSON.stringify(orders)], { execArgv });
  const ended = once(hostile, "exit");
  const tell = async (word: string): Promise<string> => {
    hostile.send(word);
    const gone = ended.then(() => Promise.reject(new Error("the hostile tenant has ended")));
    return String((await Promise.race([once(hostile, "message"), gone]))[0]);
  };
  const victim = new Connection(endpoint);
  let count = 0;
  const put = { call: () => victim.put(`victim/${count++ % 1000}`, Buffer.alloc(100, count)) };
  const timePuts = async () => {
    await runLoad({ perSecond: PUTS_PER_SECOND, seconds: warmup }, put);
    return runLoad({ perSecond: PUTS_PER_SECOND, seconds }, put);
  };
  try {
    await tell("fill");
    // Code that is still cold would make the time at rest long.
    await runLoad({ outstanding: 16, seconds: warmup }, put);
    const atRest = await timePuts();
    await tell("attack");
    return { atRest, beside: await timePuts().catch(String), deeds: await tell("report") };
  } finally {
    victim.close();
    hostile.kill("SIGKILL");
    await ended;
  }
}

export async function neighbour(system: System, settings: Settings): Promise<void> {
  const { atRest, beside, deeds } = await system.use((subject) => measure(subject, settings));
  const name = `${system.name}: put p99 beside a hostile tenant`;
  const measured = typeof beside === "string" ? Infinity : beside.p99Ms;
  row({ name, unit: "ms", measured, better: "less" });
  const text = ({ p50Ms, p99Ms }: typeof atRest) => `p50 ${number(p50Ms)} ms, p99 ${number(p99Ms)} ms`;
  say(
    `    at rest ${text(atRest)}; beside it ${typeof beside === "string" ? `a put failed: ${beside}` : text(beside)}`,
  );
  say(`    the hostile tenant: ${deeds}`);
}
