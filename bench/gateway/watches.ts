/** The memory of a gateway with many watches, each of which must get every change. */
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient } from "@rhea/client";
import { until } from "../../e2e/harness/process.js";
import { residentBytes } from "../processes.js";
import { row } from "../report.js";

/** With a pause of a second each, they span two heartbeats. */
const ROUNDS = 20;
const OPENED_AT_ONCE = 250;

export async function measureWatches(
  client: RheaClient,
  { url, pid }: { readonly url: string; readonly pid: number },
  count: number,
): Promise<void> {
  const keys = Array.from({ length: count }, (_, i) => `watched/${i}/`);
  const responses: IncomingMessage[] = [];
  let [events, totalMs] = [0, 0];
  const open = async (prefix: string): Promise<void> => {
    const [response] = (await once(get(`${url}/v1/watch?prefix=${prefix}`), "response")) as [IncomingMessage];
    responses.push(response);
    createInterface(response).on("line", (line) => (events += Number(line === "event: changes")));
  };
  const note = (name: string, part: "all" | "peak"): void =>
    row({ name, unit: "MiB", measured: (residentBytes(pid, part) ?? NaN) / 2 ** 20, goal: 300, better: "less" });
  for (let at = 0; at < count; at += OPENED_AT_ONCE) await Promise.all(keys.slice(at, at + OPENED_AT_ONCE).map(open));
  note(`gateway with ${count} watches`, "all");
  for (let round = 1; round <= ROUNDS; round++) {
    const startMs = performance.now();
    await client.putAll(keys.map((key) => ({ key, value: "v".repeat(100) })));
    await until("every watch has its change", async () => events === round * count, 60_000);
    totalMs += performance.now() - startMs;
    await sleep(1_000);
  }
  note(`its peak during ${ROUNDS} changes for each`, "peak");
  row({ name: "one change for each watch", unit: "ms", measured: totalMs / ROUNDS, better: "less" });
  for (const response of responses) response.destroy();
}
