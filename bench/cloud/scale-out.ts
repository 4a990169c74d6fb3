/**
 * `npm run bench -- scale-out`: the peak rates of two clusters of different size, whose stores have the same CPU quota.
 */
import { parseArgs } from "node:util";
import { makeRegions } from "../kv/regions.js";
import { median, spread } from "../kv/results.js";
import { STORES, measure, withCluster } from "../kv/subject.js";
import { prepareBulkWorkload } from "../kv/workload.js";
import { number, say, sayMachine, wholeNumber } from "../report.js";
import { limitCpu } from "./faults.js";

const { values: flags } = parseArgs({
  options: {
    stores: { type: "string", default: "6" },
    millicores: { type: "string", default: "200" },
    regions: { type: "string", default: "24" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "10" },
  },
});
const moreStores = wholeNumber("stores", flags.stores);
const cores = wholeNumber("millicores", flags.millicores) / 1000;
const regions = wholeNumber("regions", flags.regions);
const rounds = wholeNumber("rounds", flags.rounds);
const seconds = wholeNumber("seconds", flags.seconds);

const KEYS = 12_000;
const CALLS_PER_STORE = 256;
/** Without a quota, so that the stores' code is compiled before it is measured. */
const WARMUP_SECONDS_PER_STORE = { get: 2, put: 5, turn: 1.5 } as const;

/** Returns the calls per second. */
type Peak = (op: "put" | "get") => Promise<number>;

function withStores(replicas: number, use: (peak: Peak) => Promise<void>): Promise<void> {
  const outstanding = CALLS_PER_STORE * replicas;
  return withCluster(
    async (subject) => {
      const { client, stores } = subject;
      const workload = await prepareBulkWorkload(client, KEYS);
      await makeRegions(client.admin, regions, replicas);
      for (const op of ["get", "put"] as const)
        await measure(subject, { outstanding, seconds: WARMUP_SECONDS_PER_STORE[op] * replicas }, workload[op]);
      await use(async (op) => {
        // A cluster that has been idle during the other's turn starts several times slower.
        await measure(subject, { outstanding, seconds: WARMUP_SECONDS_PER_STORE.turn * replicas }, workload[op]);
        const limits = [...stores.values()].map((pid) => limitCpu(pid, cores));
        try {
          const { perSecond, cpuUsByProcess } = await measure(subject, { outstanding, seconds }, workload[op]);
          const used = cpuUsByProcess.map(([name, us]) => `${name} ${number((us * perSecond) / 1e6)}`).join(", ");
          say(`${replicas} stores: ${number(perSecond)} ${op}s/s; cores: ${used}`);
          return perSecond;
        } finally {
          for (const lift of limits) lift();
        }
      });
    },
    { stores: { replicas } },
  );
}

sayMachine(`${cores} cores for each store, ${regions} regions`);
await withStores(STORES, (small) =>
  withStores(moreStores, async (large) => {
    for (const op of ["put", "get"] as const) {
      const ratios: number[] = [];
      for (let round = 0; round < rounds; round++) ratios.push((await large(op)) / (await small(op)));
      say(`${moreStores} stores serve ${number(median(ratios))} times the ${op}s of ${STORES} (${spread(ratios)})`);
    }
  }),
);
