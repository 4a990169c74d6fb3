/** Starts and fills several clusters, of Rhea or etcd, so that a benchmark can measure them in turns. */
import { runLoad } from "@rhea/cli/load";
import { withLoadProgram } from "../etcd/load-program.js";
import { RHEA, etcdOf } from "../etcd/subjects.js";
import { number, refuse, say } from "../report.js";
import { allRoutes, makeRegions } from "./regions.js";
import { measure, storesMiB, withCluster } from "./subject.js";
import { prepareBulkWorkload } from "./workload.js";

interface Options {
  /** The etcd program. */
  readonly etcd: string;
  /** The length of each measurement, and of the warm-up before it, in seconds. */
  readonly seconds: number;
  readonly warmup: number;
}

interface Spec {
  readonly name: string;
  readonly keys: number;
  /** Undefined leaves all splits to PD. */
  readonly regions: number | undefined;
}

/** With a `rate` per second, calls start on a fixed schedule. */
export interface Load {
  readonly op: "put" | "get";
  readonly outstanding: number;
  readonly rate?: number;
}

export interface System {
  readonly name: string;
  readonly pids: ReadonlyMap<string, number>;
  measure(load: Load): Promise<{ readonly opsPerSec: number; readonly p50us: number; readonly p99us: number }>;
}

type Use = (system: System) => Promise<void>;

function parseSpec(name: string): Spec {
  if (!/^(etcd|keyspace|rhea|rhea:[1-9]\d*):[1-9]\d*$/.test(name))
    refuse("systems", name, "etcd:KEYS, keyspace:KEYS or rhea:KEYS[:REGIONS]");
  const [keys = 0, regions] = name.split(":").slice(1).map(Number);
  return { name, keys, regions };
}

function withNativeApi({ name, keys, regions }: Spec, { seconds, warmup }: Options, use: Use): Promise<void> {
  return withCluster(async (subject) => {
    const { admin } = subject.client;
    if (regions !== undefined) {
      await admin.setClusterConfig({ loadSplitKeysPerSecond: 0, mergeLimit: 0 });
      await makeRegions(admin, regions);
    }
    const workload = await prepareBulkWorkload(subject.client, keys);
    await use({
      name,
      pids: subject.stores,
      async measure({ op, outstanding, rate }) {
        const load = rate === undefined ? { outstanding } : { perSecond: rate };
        await runLoad({ ...load, seconds: warmup }, workload[op]);
        const { perSecond, p50Ms, p99Ms, cpuUs } = await measure(subject, { ...load, seconds }, workload[op]);
        const state = { rssMiB: storesMiB(subject), regions: (await allRoutes(admin)).length };
        return { opsPerSec: perSecond, p50us: 1000 * p50Ms, p99us: 1000 * p99Ms, cpuUsPerOp: cpuUs, ...state };
      },
    });
  });
}

function withEtcdApi({ name, keys }: Spec, { etcd, seconds, warmup }: Options, use: Use): Promise<void> {
  const servers = name.startsWith("etcd") ? etcdOf(etcd) : RHEA;
  return withLoadProgram((run) =>
    servers.use(async (subject) => {
      await run(subject, { keys, ops: "get", seconds: 1, warmup: 0 });
      await use({
        name,
        pids: subject.pids,
        async measure({ op, ...load }) {
          const [cell] = await run(subject, { ...load, ops: op, keys, seconds, warmup, prefill: false });
          if (cell?.errors !== 0) throw new Error(`${name}: ${op}s failed`);
          return cell;
        },
      });
    }),
  );
}

/** `list` is the value of `--systems`. */
export function withSystems(
  list: string,
  options: Options,
  use: (systems: readonly System[]) => Promise<void>,
): Promise<void> {
  const startAll = ([spec, ...rest]: readonly Spec[], started: readonly System[]): Promise<void> => {
    if (spec === undefined) return use(started);
    const beginMs = performance.now();
    return (spec.name.startsWith("rhea") ? withNativeApi : withEtcdApi)(spec, options, (system) => {
      say(`${spec.name} started and filled in ${number((performance.now() - beginMs) / 1000)} s`);
      return startAll(rest, [...started, system]);
    });
  };
  return startAll(list.split(",").map(parseSpec), []);
}
