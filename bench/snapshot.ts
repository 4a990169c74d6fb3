/**
 * `npm run bench -- snapshot [--mib N] [--cut-mib N]`: one large region gets a new replica, through a proxy that keeps
 * cutting the connection.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RheaClient } from "@rhea/client";
import { freeAddresses } from "../e2e/harness/hand-cluster.js";
import { until, type Running } from "../e2e/harness/process.js";
import { withHandCluster } from "./kv/subject.js";
import { residentBytes } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const MIB = 2 ** 20;
const VALUE_BYTES = MIB / 2;
const LIMIT_MS = 1_800_000;
const GOAL = { sentRatio: 1.2, stallMs: 50, growthMiB: 200 } as const;
/**
 * A script for each process that tracks its main thread's longest CPU time between two timers, and prints and resets it
 * on SIGWINCH. Time spent waiting for a core does not count.
 */
const STALL_PROBE = `
  import { openSync, readSync } from "node:fs";
  const [file, text] = [openSync("/proc/thread-self/schedstat"), Buffer.alloc(64)];
  let [last, most, told] = [Infinity, 0, 0];
  setInterval(() => {
    const now = parseInt(text.toString("latin1", 0, readSync(file, text, 0, 64, 0))) / 1e6;
    [last, most] = [now, Math.max(most, now - last)];
  }, 5).unref();
  process.on("SIGWINCH", () => { console.log("stall " + ++told + ": " + most + " ms"); most = 0; });`;

const { values: flags } = parseArgs({
  options: { mib: { type: "string", default: "1100" }, "cut-mib": { type: "string", default: "50" } },
});
const size = wholeNumber("mib", flags.mib) * MIB;
const cutBytes = wholeNumber("cut-mib", flags["cut-mib"]) * MIB;

const portOf = (address: string): number => Number(address.split(":")[1]);

/** Passes connections on, and resets each one that has carried `cutBytes`. */
async function startProxy(from: string, to: string) {
  const counts = { bytes: 0, cuts: 0 };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: portOf(to), host: "127.0.0.1", noDelay: true });
    let carried = 0;
    near.pipe(far).pipe(near);
    near.on("data", ({ length }: Buffer) => {
      counts.bytes += length;
      if ((carried += length) < cutBytes || near.destroyed) return;
      counts.cuts++;
      near.resetAndDestroy();
    });
    for (const socket of [near, far]) {
      socket.on("error", () => undefined); // its close follows
      socket.on("close", () => (socket === near ? far : near).destroy());
    }
  });
  await once(server.listen(portOf(from), "127.0.0.1").unref(), "listening");
  return counts;
}

async function fill(client: RheaClient): Promise<void> {
  const value = randomBytes(VALUE_BYTES);
  let next = 0;
  const write = async (): Promise<void> => {
    while (next * VALUE_BYTES < size) await client.put(`large/${String(next++).padStart(8, "0")}`, value);
  };
  await Promise.all(Array.from({ length: 8 }, write));
}

/** Starts measuring a process, and returns a function that prints its figures. */
async function watch(name: string, running: Running): Promise<() => Promise<void>> {
  const stallMs = async (nth: number): Promise<number> => {
    running.kill("SIGWINCH");
    return Number((await running.says(new RegExp(`stall ${nth}: ([\\d.]+) ms`)))[1]);
  };
  await stallMs(1);
  const parts = (["anonymous", "files"] as const).map((part) => {
    const mib = (): number => (residentBytes(running.pid, part) ?? NaN) / MIB;
    const before = mib();
    return { part, mib, before, most: before };
  });
  const timer = setInterval(() => {
    for (const one of parts) one.most = Math.max(one.most, one.mib());
  }, 100).unref();
  return async () => {
    clearInterval(timer);
    const measured = await stallMs(2);
    row({ name: `${name}: longest stall`, unit: "ms of CPU", measured, goal: GOAL.stallMs, better: "less" });
    for (const { part, before, most } of parts) {
      const [what, goal] = part === "files" ? ["mapped files", undefined] : ["anonymous memory", GOAL.growthMiB];
      const memory = `${name}: ${what} above ${number(before)} MiB`;
      row({ name: memory, unit: "MiB", measured: most - before, goal, better: "less" });
    }
  };
}

sayMachine(`snapshot: a region of ${number(size / MIB)} MiB; connections are cut after ${cutBytes / MIB} MiB`);
await withHandCluster(async (cluster, addresses) => {
  const [front = "", back = "", status = ""] = (await freeAddresses(7)).filter(
    (address) => !Object.values(addresses).includes(address),
  );
  const proxy = await startProxy(front, back);
  cluster.nodeFlags = [`--import=data:text/javascript,${encodeURIComponent(STALL_PROBE)}`];
  cluster.flags["pd-0"] = ["--replicas", "1", "--learners", "1", "--region.max-bytes", String(4 * size)];
  cluster.flags["store-1"] = ["--raft-address", back, "--advertise-raft-address", front, "--status-address", status];
  await cluster.start(["pd-0", "store-0"], addresses);
  const client = await cluster.client();
  await fill(client);
  const beginMs = performance.now();
  const reportSender = await watch("sender", cluster.process("store-0"));
  await cluster.start(["store-1"]);
  const reportReceiver = await watch("receiver", cluster.process("store-1"));
  let [puts, longestMs] = [0, 0];
  const hasLanded = async (): Promise<boolean> => {
    const putMs = performance.now();
    await client.put(`small/${puts++}`, "1");
    longestMs = Math.max(longestMs, performance.now() - putMs);
    await sleep(200);
    const metrics = await (await fetch(`http://${status}/metrics`)).text();
    return /^rhea_\w*regions\{.*state="live".*\} 1$/m.test(metrics);
  };
  await until("the snapshot has landed", hasLanded, LIMIT_MS);
  const seconds = (performance.now() - beginMs) / 1_000;
  say(
    `    landed after ${number(seconds)} s and ${proxy.cuts} cuts; the slowest of ${puts} puts took ${number(longestMs)} ms`,
  );
  row({
    name: "sent, of the region's size",
    unit: "times",
    measured: proxy.bytes / size,
    goal: GOAL.sentRatio,
    better: "less",
  });
  await reportSender();
  await reportReceiver();
});
