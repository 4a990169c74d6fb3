/**
 * Keeps a local cluster's HTTP gateway running. It holds no data, so the planner does not know it.
 *
 * The reconcile loop calls `sync`, never concurrently. After a crash the gateway restarts at once, and then with
 * backoff. It delays the cluster's Ready condition only until its first answer, and for at most MAX_START_MS.
 */
import { get } from "node:http";
import { RheaError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import type { DesiredCluster } from "../../api/index.js";
import { nextTryOf } from "../../plan/index.js";
import type { Platform } from "./platform.js";
import { localAddress } from "./ports.js";

const PROBE_TIMEOUT_MS = 500;
const MAX_START_MS = 30_000;

export class LocalGateway {
  /** Whether Ready should wait for the gateway. It never waits for one that has failed. */
  isStarting = false;
  problems: readonly string[] = [];
  readonly #platform: Platform;
  readonly #isEnabled: boolean;
  readonly #onEvent: (line: string) => void;
  #hasAnswered = false;

  constructor(platform: Platform, isEnabled: boolean, onEvent: (line: string) => void) {
    this.#platform = platform;
    this.#isEnabled = isEnabled;
    this.#onEvent = onEvent;
  }

  /** Starts, restarts or stops the process. A failure goes to `problems`. */
  async sync(desired: DesiredCluster): Promise<void> {
    try {
      this.problems = [];
      if (this.#isEnabled && !desired.suspend) await this.#ensureRunning(desired);
      else await this.#platform.stopGateway();
    } catch (error) {
      this.problems = [`the HTTP gateway cannot be started: ${RheaError.from(error).message}`];
    }
    const process = this.#platform.gatewayProcess(desired);
    const isNew =
      process.kind === "running" &&
      process.failingSinceMs === undefined &&
      nodeClock.monotonicMs() - process.sinceMs < MAX_START_MS;
    if (isNew) this.#hasAnswered ||= await isAlive(this.#platform.state.gateway?.statusPort ?? 0);
    this.isStarting = isNew && !this.#hasAnswered;
  }

  async #ensureRunning(desired: DesiredCluster): Promise<void> {
    const platform = this.#platform;
    const process = platform.gatewayProcess(desired);
    if (process.kind === "running") {
      if (process.outdated === undefined) return;
      this.#onEvent(`restarting the HTTP gateway: ${process.outdated}`);
      await platform.stopGateway();
    } else if (process.kind === "exited" && nodeClock.monotonicMs() < nextTryOf(process)) {
      this.problems = [`the HTTP gateway has failed ${process.failures} times: see its log`];
      return;
    }
    // Wait for a running store, because PD and the stores have their ports only by then.
    if (!platform.state.stores.some(({ name }) => platform.supervisor.state(name).kind === "running")) return;
    this.#hasAnswered = false;
    await platform.startGateway(desired);
  }
}

function isAlive(statusPort: number): Promise<boolean> {
  const options = { agent: false, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) };
  return new Promise((resolve) => {
    const request = get(`http://${localAddress(statusPort)}/livez`, options);
    request.on("response", (response) => resolve(response.resume().statusCode === 200));
    request.on("error", () => resolve(false));
  });
}
