/**
 * The real PD with 30 virtual stores and 30,000 regions: five scenarios, and what PD's work costs.
 * README.md has the method and the flags.
 */
import { parseArgs } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { heartbeatRound, idleModel, runScenario, SCENARIOS } from "@rhea/pd/testing";
import { number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const { values } = parseArgs({
  options: {
    stores: { type: "string", default: "30" },
    regions: { type: "string", default: "30000" },
    seed: { type: "string", default: "1" },
    only: { type: "string", default: "" },
  },
});
const size = {
  stores: wholeNumber("stores", values.stores),
  regions: wholeNumber("regions", values.regions),
  seed: wholeNumber("seed", values.seed),
};
if (size.stores % 5 !== 0 || size.stores < 10) refuse("stores", values.stores, "10, 15, 20, ...: there are five zones");
const parts = [...Object.keys(SCENARIOS), "costs"].filter((name) => name.includes(values.only));
if (parts.length === 0) refuse("only", values.only, `a part of one of: ${Object.keys(SCENARIOS).join(", ")}, costs`);

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function cpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

/** The median CPU time of a call, us. */
function medianUs(times: number, work: () => void): number {
  const spent = Array.from({ length: times }, () => {
    const before = cpuUs();
    work();
    return cpuUs() - before;
  });
  return spent.sort((a, b) => a - b)[times >> 1] ?? 0;
}

function heapBytes(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

function measureModel(stores: number, regions: number): void {
  say(`${number(stores)} stores, ${number(regions)} regions`);
  const before = heapBytes();
  const model = idleModel({ stores, regions });
  row({ name: "  heap per region", unit: "B", measured: (heapBytes() - before) / regions, goal: 1024, better: "less" });
  const tickMs = medianUs(41, () => model.tick()) / 1000;
  row({ name: "  CPU of a tick, all schedulers awake", unit: "ms", measured: tickMs, better: "less" });
  row({ name: "  CPU to choose a store", unit: "us", measured: medianUs(101, () => model.place()), better: "less" });
}

async function measureHeartbeats(): Promise<void> {
  const round = await heartbeatRound(size);
  const measured = medianUs(9, () => round.run()) / size.regions;
  row({ name: "CPU of a region heartbeat, with decoding", unit: "us", measured, goal: 20, better: "less" });
  row({ name: "size of a region heartbeat", unit: "B", measured: round.bytes / size.regions, better: "less" });
}

sayMachine(`PD with ${size.stores} virtual stores and ${number(size.regions)} regions, seed ${size.seed}`);
for (const name of parts) {
  if (name === "costs") {
    await measureHeartbeats();
    measureModel(size.stores, size.regions);
    measureModel(10_000, 1_000_000);
    continue;
  }
  const before = cpuUs();
  const { moves, least, transfers, seconds, limitSeconds } = await runScenario(name, size);
  row({ name: `${name}: moves over the least`, unit: "x", measured: moves / least, goal: 1.3, better: "less" });
  const time = `${number(seconds)} virtual s of ${number(limitSeconds)} allowed, ${number((cpuUs() - before) / 1e6)} s of CPU`;
  say(`  ${number(moves)} moves, at least ${number(least)}; ${number(transfers)} leader transfers; ${time}`);
}
