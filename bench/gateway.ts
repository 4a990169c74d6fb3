/**
 * `npm run bench -- gateway [--etcd PROGRAM]`: the HTTP API under wrk, in turns with etcd's JSON gateway at its leader.
 */
import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";
import { launchGateway } from "../e2e/harness/gateway.js";
import { etcdOf } from "./etcd/subjects.js";
import { measureWatches } from "./gateway/watches.js";
import { runWrk, type HttpRequest } from "./gateway/wrk.js";
import { runThenStop, withHandCluster } from "./kv/subject.js";
import { withCpu } from "./processes.js";
import { number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    etcd: { type: "string" },
    only: text("speed,watches"),
    rounds: text("3"),
    seconds: text("5"),
    warmup: text("5"),
    watches: text("5000"),
  },
});
const read = (flag: Exclude<keyof typeof flags, "etcd">) => wholeNumber(flag, flags[flag]);
const [rounds, seconds, warmup, watches] = [read("rounds"), read("seconds"), read("warmup"), read("watches")];
const parts = flags.only.split(",");
for (const part of parts) if (part !== "speed" && part !== "watches") refuse("only", part, "speed, watches");

interface Target extends Readonly<Record<"puts" | "gets", readonly HttpRequest[]>> {
  readonly name: string;
  readonly url: string;
  readonly pids: ReadonlyMap<string, number>;
}

const ENTRIES = Array.from({ length: 10_000 }, (_, i) => ({
  key: `bench/${i}`,
  value: randomBytes(75).toString("base64"),
}));
const RHEA = {
  puts: ENTRIES.map(({ key, value }) => ({ method: "PUT", path: `/v1/kv/${key}`, body: value })),
  gets: ENTRIES.map(({ key }) => ({ method: "GET", path: `/v1/kv/${key}` })),
};
const post = (path: string, body: object): HttpRequest => ({ method: "POST", path, body: JSON.stringify(body) });
const ETCD = {
  puts: ENTRIES.map(({ key, value }) => post("/v3/kv/put", { key: btoa(key), value: btoa(value) })),
  gets: ENTRIES.map(({ key }) => post("/v3/kv/range", { key: btoa(key) })),
};

async function rateOf(target: Target, load: "puts" | "gets"): Promise<number> {
  const { result, used } = await withCpu(target.pids, () => runWrk(target.url, target[load], seconds));
  const rate = result.requests / (result.us / 1e6);
  const cpu = [...used].map(([name, us]) => `${name} ${number(us / result.requests)}`).join(", ");
  say(`${target.name}: ${number(rate)} ${load}/s, p99 ${number(result.p99Us / 1_000)} ms; CPU us each: ${cpu}`);
  return rate;
}

async function compare(rhea: Target, etcd?: Target): Promise<void> {
  for (const load of ["puts", "gets"] as const) {
    for (const target of [etcd, rhea]) if (target) await runWrk(target.url, target[load], warmup);
    const ratios: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const rate = await rateOf(rhea, load);
      if (etcd) ratios.push(rate / (await rateOf(etcd, load)));
    }
    const measured = ratios.sort((a, b) => a - b)[(rounds - 1) >> 1];
    if (measured !== undefined)
      row({ name: `${load} relative to etcd, median`, unit: "x", measured, goal: 2, better: "more" });
  }
}

sayMachine("gateway: PD, 3 stores and one gateway, without TLS");
await withHandCluster(async (cluster, addresses) => {
  await cluster.start(cluster.members, addresses);
  await cluster.checkWhole();
  const client = await cluster.client();
  await client.putAll(ENTRIES);
  for (const part of parts) {
    const gateway = await launchGateway(addresses["pd-0"] ?? "");
    const run = (): Promise<void> => {
      if (part === "watches") return measureWatches(client, gateway, watches);
      const pids = new Map(cluster.members.map((name) => [name, cluster.process(name).pid])).set(
        "gateway",
        gateway.pid,
      );
      const rhea = { ...RHEA, name: "Rhea", url: gateway.url, pids };
      if (flags.etcd === undefined) return compare(rhea);
      const etcd = etcdOf(flags.etcd);
      return etcd.use((members) =>
        compare(rhea, { ...ETCD, name: etcd.name, url: `http://${members.endpoints[0] ?? ""}`, pids: members.pids }),
      );
    };
    await runThenStop(run, () => gateway.stop("SIGTERM").then(() => undefined));
  }
});
