/** A local cluster for a suite's tests, in a folder of its own that goes with each test. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "@rhea/client/env-node";
import type { RheaClient } from "@rhea/client";
import type { RheaCluster } from "@rhea/operator";
import { startLocalCluster, type LocalCluster } from "@rhea/operator/env-node";
import { until } from "./process.js";

const READY_MS = 90_000;

/** The cluster of the present test. */
export interface SuiteCluster {
  /** Empty, for what the test puts beside the cluster. */
  readonly folder: string;
  readonly dataDir: string;
  /** Undefined while stopped. */
  readonly running: LocalCluster | undefined;
  /** Starts it, again on the same data after a stop, and connects. */
  start(): Promise<RheaClient>;
  stop(): Promise<void>;
}

/**
 * Resolves when all stores have applied the same entries, for a test that goes on to read one store's files: a write is
 * acknowledged without the slowest replica. Every store must have a replica of every region.
 */
export async function untilAllApplied({ running }: SuiteCluster): Promise<void> {
  const stores = running?.status().processes.filter(({ role }) => role === "store") ?? [];
  const areEqual = async (): Promise<boolean> => {
    const positions = stores.map(async ({ statusAddress }) => {
      const response = await fetch(`http://${statusAddress}/debug/regions`);
      const regions = (await response.json()) as { regionId: number; appliedIndex: number }[];
      return String(regions.map(({ regionId, appliedIndex }) => `${regionId}: ${appliedIndex}`).sort());
    });
    return new Set(await Promise.all(positions)).size === 1;
  };
  await until("all stores have applied the same entries", areEqual, READY_MS);
}

/** Call it in a suite; its hooks make and remove the folder, and stop what still runs. */
export function suiteCluster(
  name: string,
  storeCount = 3,
  more: Pick<RheaCluster["spec"], "procedures" | "regions"> = {},
): SuiteCluster {
  const spec = { pd: { replicas: 1 }, stores: { replicas: storeCount }, ...more } as const;
  const definition = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaCluster", metadata: { name }, spec } as const;
  let folder = "";
  let running: LocalCluster | undefined;
  let client: RheaClient | undefined;
  const cluster: SuiteCluster = {
    get folder() {
      return folder;
    },
    get dataDir() {
      return join(folder, "data");
    },
    get running() {
      return running;
    },
    start: async () => {
      running = await startLocalCluster({
        dataDir: cluster.dataDir,
        source: { cluster: definition },
        ports: "free",
      });
      await running.ready(READY_MS);
      client = await connect({ pd: running.status().pd });
      return client;
    },
    stop: async () => {
      await client?.close();
      client = undefined;
      await running?.stop();
      running = undefined;
    },
  };
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), `rhea-${name}-`));
  });
  afterEach(async () => {
    await cluster.stop();
    rmSync(folder, { recursive: true, force: true });
  });
  return cluster;
}
