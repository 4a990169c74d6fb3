/** A cluster under the local operator, as `npm start` runs it, in a temporary folder. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { connect } from "@rhea/client/env-node";
import type { RheaClient, Admin } from "@rhea/client";
import type { RheaCluster } from "@rhea/operator";
import { startLocalCluster, type LocalCluster, type LocalStatus } from "@rhea/operator/env-node";
import { until, PROGRAMS, rheactlOutput, signalIfRunning } from "./process.js";

const READY_MS = 90_000;

export const resource = <const Kind, const Spec>(kind: Kind, name: string, spec: Spec) =>
  ({ apiVersion: "rheakv.io/v1alpha1", kind, metadata: { name }, spec }) as const;

export const storesOf = ({ processes }: LocalStatus) => processes.filter(({ role }) => role === "store");

/** The default `source` is the file that {@link OperatedCluster.write} writes. */
export interface OperatedOptions extends Partial<Parameters<typeof startLocalCluster>[0]> {
  /** For settings that a cluster file cannot express. */
  readonly storeFlags?: readonly string[];
  readonly clientOptions?: { readonly timeoutMs: number };
}

export class OperatedCluster {
  /** What the operator has reported. */
  readonly events: string[] = [];
  /** Undefined while stopped. */
  running: LocalCluster | undefined;
  readonly #options: OperatedOptions;
  readonly #log: string[] = [];
  #folder: string | undefined;
  #client: RheaClient | undefined;

  constructor(options: OperatedOptions = {}) {
    this.#options = options;
  }

  /** Also for what the test puts beside the cluster. */
  get folder(): string {
    return (this.#folder ??= mkdtempSync(join(tmpdir(), "rhea-local-")));
  }

  get dataDir(): string {
    return join(this.folder, "data");
  }

  get operator(): LocalCluster {
    return this.running ?? assert.fail("the cluster does not run");
  }

  /** The value for `--pd`. */
  get pd(): string {
    return this.operator.status().pd.join();
  }

  /** Replaces the cluster file. */
  write(...documents: readonly (object | string)[]): void {
    const texts = documents.map((each) => (typeof each === "string" ? each : JSON.stringify(each)));
    writeFileSync(join(this.folder, "cluster.yaml"), texts.join("\n---\n"));
  }

  /** Starts the operator, which takes over any data and processes, and does not wait for the cluster. */
  async launch(): Promise<LocalCluster> {
    const { storeFlags, clientOptions: _, ...options } = this.#options;
    return (this.running = await startLocalCluster({
      dataDir: this.dataDir,
      source: { file: join(this.folder, "cluster.yaml") },
      ports: "free",
      onEvent: (line) => {
        this.events.push(line);
        this.#log.push(`${new Date().toISOString()} ${line}\n`);
      },
      ...(storeFlags && { programs: programsWith(storeFlags, this.folder) }),
      ...options,
    }));
  }

  /** Launches it, waits until it is ready, and connects. */
  async start(timeoutMs = READY_MS): Promise<RheaClient> {
    await (await this.launch()).ready(timeoutMs);
    return this.client();
  }

  /** The same client until the cluster stops. */
  async client(): Promise<RheaClient> {
    return (this.#client ??= await connect({ pd: this.operator.status().pd, ...this.#options.clientOptions }));
  }

  async admin(): Promise<Admin> {
    return (await this.client()).admin;
  }

  /** Runs a command that must succeed, and returns its output. */
  rheactl(args: readonly string[], input?: string): Promise<string> {
    return rheactlOutput(["--pd", this.pd, "--timeout", "60s", ...args], { input });
  }

  async stop(): Promise<void> {
    await this.#client?.close();
    this.#client = undefined;
    await this.running?.stop();
    this.running = undefined;
  }

  /** Ends all processes, and removes the folder unless it is kept to look into a failure. */
  async close(keepFolder = false): Promise<void> {
    const pids = this.running?.status().processes.flatMap(({ pid }) => pid ?? []) ?? [];
    await this.stop().finally(() => pids.forEach((pid) => signalIfRunning(pid, "SIGKILL")));
    if (keepFolder) writeFileSync(join(this.folder, "operator.log"), this.#log.join(""));
    else {
      rmSync(this.folder, { recursive: true, force: true });
      this.#folder = undefined;
    }
  }
}

/** The operator passes no `RHEA_` variable on, so its stores start through a script that adds the flags. */
function programsWith(storeFlags: readonly string[], folder: string) {
  const store = join(folder, "rhea-store.mjs");
  const program = JSON.stringify(pathToFileURL(PROGRAMS.store).href);
  writeFileSync(store, `process.argv.push(...${JSON.stringify(storeFlags)});\nawait import(${program});\n`);
  return { store, pd: PROGRAMS.pd };
}

/**
 * Resolves when all stores have applied the same entries, for a test that goes on to read one store's files: a write is
 * acknowledged without the slowest replica. Every store must have a replica of every region.
 */
export async function untilAllApplied({ operator }: OperatedCluster): Promise<void> {
  const stores = storesOf(operator.status());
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

/** Call it in a suite; each test gets an empty folder, and what still runs is stopped after it. */
export function suiteCluster(
  name: string,
  storeCount = 3,
  more: Pick<RheaCluster["spec"], "procedures" | "regions"> = {},
): OperatedCluster {
  const spec = { pd: { replicas: 1 }, stores: { replicas: storeCount }, ...more } as const;
  const cluster = new OperatedCluster({ source: { cluster: resource("RheaCluster", name, spec) } });
  afterEach(() => cluster.close());
  return cluster;
}
