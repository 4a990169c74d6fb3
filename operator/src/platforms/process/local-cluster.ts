/** Starts a cluster of local processes, and runs its reconcile loop. */
import { dirname, resolve } from "node:path";
import { InvariantError, RheaError, writeError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { describeBlocked } from "@rhea/resources";
import {
  fieldsWithoutLocalEffect,
  pdUserOf,
  resolveLocalCluster,
  type ClusterManifests,
  type DesiredCluster,
  type RheaCluster,
} from "../../api/index.js";
import { describeStep, plan, type Plan } from "../../plan/index.js";
import { isDiskFull, isReady } from "../conditions.js";
import { createWakeup } from "./wakeup.js";
import { LocalBackups } from "./backups/local-backups.js";
import { LocalJobs } from "./backups/local-jobs.js";
import { createSourceReader, type SourceReader } from "./cluster-source.js";
import { requireCluster, requireUsablePath } from "./data-dir.js";
import { LocalData } from "./data.js";
import { readInitialManifests, initialState, isSame, renameProblem } from "./initial-state.js";
import { LocalKeyspaces } from "./keyspaces.js";
import { layoutOf, type Layout } from "./layout.js";
import { LocalGateway } from "./local-gateway.js";
import type { LocalClusterOptions } from "./local-options.js";
import { describeCluster, withPending, type LocalStatus } from "./local-status.js";
import { lockDataDir, type DataDirLock } from "./lock.js";
import { rotateLogs } from "./log-rotation.js";
import { ownLogs } from "./own-files.js";
import { BUILT_PROGRAMS } from "./platform-options.js";
import { reportWriter, type OperatorReport } from "./operator-report.js";
import { Platform } from "./platform.js";
import { PORT_BASE_RANGE, isPortBase } from "./port-base.js";
import type { OperatorState } from "./state-file.js";

/** Intervals between reconciles while the cluster is converging, and once it is Ready. */
const BUSY_INTERVAL_MS = 250;
const RESYNC_INTERVAL_MS = 1_000;

/** A cluster of local processes that this process reconciles. */
export interface LocalCluster {
  readonly dataDir: string;
  readonly clusterId: number;
  /**
   * Never resolves. Rejects if a bug ends the reconcile loop, or with DISK_LOST if the data directory was moved or
   * deleted. The processes keep running until {@link LocalCluster.stop}.
   */
  readonly failure: Promise<never>;
  status(): LocalStatus;
  /**
   * Resolves with the first status that satisfies `predicate`, from a reconcile that started after this call.
   *
   * @throws {RheaError} DEADLINE_EXCEEDED naming `what` and what stands in the way
   */
  until(what: string, timeoutMs: number, predicate: (status: LocalStatus) => boolean): Promise<LocalStatus>;
  /** Resolves when the cluster is Ready. */
  ready(timeoutMs: number): Promise<LocalStatus>;
  /** Sends a signal to a process. A resulting exit counts as a crash. */
  kill(name: string, signal: NodeJS.Signals): void;
  /** Stops the stores, then PD; data stay. Idempotent. */
  stop(): Promise<void>;
  /** Stops reconciling, and leaves the processes for the next operator to adopt. Idempotent. */
  detach(): Promise<void>;
}

/**
 * Brings up a cluster of local processes and keeps reconciling: what `npm start` runs.
 *
 * @throws {RheaError} INVALID_CONFIG for a wrong cluster file (nothing is started or made), LOCKED if another process
 *   has the directory, OPERATION_REFUSED for a directory that was moved or copied here, NOT_FOUND for `place` where
 *   there is no cluster
 */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const layout = layoutOf(options.dataDir, options.commands);
  if (options.portBase !== undefined && !isPortBase(options.portBase))
    throw new RheaError("INVALID_ARGUMENT", `portBase is ${options.portBase}: expected ${PORT_BASE_RANGE}`);
  const reader = createSourceReader(options.source);
  requireUsablePath(layout);
  if (options.place !== undefined) requireCluster(layout);
  const first = readInitialManifests(reader, layout); // before the lock: a wrong file leaves no trace
  const lock = lockDataDir(layout);
  try {
    const state = await initialState(layout, first.cluster, options);
    return await new Operator(options, layout, lock, reader, state).start(first);
  } catch (error) {
    lock.release();
    throw error;
  }
}

/**
 * The reconcile loop. It holds the data directory's lock until `stop` or `detach` has finished. Reconciles never
 * overlap, and shutdown waits for the current one, so that none restarts a process that was just stopped.
 */
class Operator implements LocalCluster {
  readonly dataDir: string;
  readonly clusterId: number;
  readonly #options: LocalClusterOptions;
  readonly #layout: Layout;
  readonly #saveReport: (report: OperatorReport) => void;
  readonly #lock: DataDirLock;
  readonly #reader: SourceReader;
  readonly #platform: Platform;
  readonly #keyspaces: LocalKeyspaces;
  readonly #data: LocalData;
  readonly #jobs: LocalJobs;
  readonly #backups: LocalBackups;
  readonly #gateway: LocalGateway | undefined;
  readonly #wakeup = createWakeup();
  readonly #listeners = new Set<(status: LocalStatus, iteration: number) => void>();
  /** Actions that failed when they were tried last, by description. */
  #failures = new Map<string, string>();
  /** What blocked the last plan, without the numbers, which may count up. */
  #blocked = new Set<string>();
  #desired: DesiredCluster;
  #status: LocalStatus | undefined;
  /** Number of reconciles started. */
  #iterations = 0;
  #looping = Promise.resolve();
  #isClosing = false;
  #hasBeenReady = false;
  #isRotationFailing = false;
  #ending: Promise<void> | undefined;

  constructor(
    options: LocalClusterOptions,
    layout: Layout,
    lock: DataDirLock,
    reader: SourceReader,
    state: OperatorState,
  ) {
    this.dataDir = layout.root;
    this.clusterId = state.clusterId;
    this.#options = options;
    this.#layout = layout;
    this.#saveReport = reportWriter(layout, (line) => this.#emit(line));
    this.#lock = lock;
    this.#reader = reader;
    const desired = resolveLocalCluster(state.accepted, state.generation);
    this.#desired = options.tls ? { ...desired, users: options.tls.users.map(pdUserOf) } : desired;
    this.#platform = new Platform({
      layout,
      state,
      ports: options.ports ?? "default",
      programs: options.programs ?? BUILT_PROGRAMS,
      killOnExit: options.killOnExit,
      tls: options.tls,
      engine: options.engine,
      onEvent: (line) => this.#emit(line),
      onEnd: () => this.#wakeup.notify(),
    });
    this.#jobs = new LocalJobs({
      layout,
      script: options.programs?.rheactl ?? BUILT_PROGRAMS.rheactl,
      baseDir: resolve("file" in options.source ? dirname(options.source.file) : "."),
      onEvent: (line) => this.#emit(line),
      onEnd: () => this.#wakeup.notify(),
    });
    this.#backups = new LocalBackups(this.#platform, this.#jobs, (line) => this.#emit(line));
    if (options.gateway !== undefined)
      this.#gateway = new LocalGateway(this.#platform, options.gateway, (line) => this.#emit(line));
    this.#data = new LocalData(this.#platform, (line) => this.#emit(line), options.onDataRefused);
    this.#keyspaces = new LocalKeyspaces(this.#platform, layout, this.#jobs, (line) => this.#emit(line));
  }

  /** Resolves after the first reconcile. */
  async start(manifests: ClusterManifests): Promise<this> {
    this.#platform.adopt();
    this.#reportIgnoredFields(manifests.cluster);
    await this.#acceptOtherDocuments(manifests);
    await this.#reconcile();
    this.#looping = this.#loop();
    this.#looping.catch((error: unknown) => this.#emit(`the operator has stopped: ${RheaError.from(error).message}`));
    return this;
  }

  get failure(): Promise<never> {
    return new Promise((_, reject) => void this.#looping.catch(reject));
  }

  status(): LocalStatus {
    if (this.#status === undefined) throw new RheaError("INTERNAL", "the cluster has no status yet");
    return this.#status;
  }

  until(what: string, timeoutMs: number, predicate: (status: LocalStatus) => boolean): Promise<LocalStatus> {
    return new Promise((resolve, reject) => {
      const finish = () => {
        clearTimeout(timer);
        this.#listeners.delete(listener);
      };
      const begun = this.#iterations;
      const listener = (next: LocalStatus, iteration: number) => {
        if (iteration <= begun || !predicate(next)) return;
        finish();
        resolve(next);
      };
      const timer = setTimeout(() => {
        finish();
        const state = describeState(this.status());
        reject(new RheaError("DEADLINE_EXCEEDED", `${what}: not within ${timeoutMs / 1000} s: ${state}`));
      }, timeoutMs);
      this.#looping.catch((error: unknown) => {
        finish();
        reject(RheaError.from(error));
      });
      this.#listeners.add(listener);
      this.#wakeup.notify();
    });
  }

  ready(timeoutMs: number): Promise<LocalStatus> {
    return this.until("the cluster is Ready", timeoutMs, ({ isReady }) => isReady);
  }

  kill(name: string, signal: NodeJS.Signals): void {
    this.#platform.supervisor.kill(name, signal);
  }

  stop(): Promise<void> {
    return (this.#ending ??= this.#end(true));
  }

  detach(): Promise<void> {
    return (this.#ending ??= this.#end(false));
  }

  async #end(stopProcesses: boolean): Promise<void> {
    this.#isClosing = true;
    this.#wakeup.notify();
    try {
      await this.#looping;
    } finally {
      await this.#data.close();
      // The backup agent stops before the stores, which it needs to archive the last writes.
      await this.#jobs.stopAll();
      if (!stopProcesses && this.#platform.state.accepted.spec.backup !== undefined)
        this.#emit("warning: no backups are taken without an operator: attach one, or run rheactl backup run");
      if (stopProcesses) await this.#platform.stopAll();
      this.#platform.close();
      this.#lock.release();
    }
  }

  async #loop(): Promise<void> {
    let failure: string | undefined;
    while (!this.#isClosing) {
      let isBusy = true;
      try {
        const { actions } = await this.#reconcile();
        isBusy = actions.length > 0 || this.#status?.isReady !== true;
        failure = undefined;
      } catch (error) {
        // Errors such as a full disk are retried. Only a bug or a missing data directory ends the loop.
        const { code, message } = RheaError.from(error);
        if (error instanceof InvariantError || code === "DISK_LOST") throw error;
        if (message !== failure) this.#emit(`reconcile failed, retrying: ${message}`);
        // oxlint-disable-next-line no-useless-assignment -- the next iteration reads it
        failure = message;
      }
      await this.#wakeup.wait(isBusy ? BUSY_INTERVAL_MS : RESYNC_INTERVAL_MS);
    }
  }

  /** A failure, such as a full disk, is reported once and must not stop the reconcile. */
  async #rotateLogs(): Promise<void> {
    try {
      await rotateLogs(ownLogs(this.#layout, this.#platform.state.name));
      this.#isRotationFailing = false;
    } catch (error) {
      if (!this.#isRotationFailing) this.#emit(`warning: a log cannot be rotated: ${RheaError.from(error).message}`);
      this.#isRotationFailing = true;
    }
  }

  async #reconcile(): Promise<Plan> {
    const iteration = ++this.#iterations;
    await this.#rotateLogs();
    await this.#reloadFile();
    const observed = await this.#platform.observe(this.#desired);
    // Checked between observing and planning: if the directory was moved, the observation shows every disk as lost.
    this.#lock.requireHeld();
    const planned = (this.#options.decide ?? plan)(observed, this.#desired, nodeClock.monotonicMs());
    const decided = await this.#backups.sync(planned, observed.view);
    if (decided.mode === "Reconcile") await this.#gateway?.sync(this.#desired);
    this.#platform.remember(decided);
    this.#reportBlocked(decided);
    this.#publish(decided, iteration);
    if (decided.mode === "Reconcile" && decided.actions.length > 0) {
      await this.#executeAll(decided);
      this.#publish(decided, iteration); // with the processes and ports that are there now
    }
    // Removing a keyspace or declared keys from the cluster file is a way to free space.
    const isServing = isReady(decided.status) || isDiskFull(decided.status);
    const canWrite = decided.mode === "Reconcile" && !this.#backups.isStandby;
    if (canWrite && isServing && (await this.#keyspaces.applyNext())) this.#wakeup.notify();
    // Unlike keyspaces, data are also synced while the cluster is degraded or scaling.
    this.#hasBeenReady ||= isServing;
    await this.#data.update(canWrite && this.#hasBeenReady && !this.#desired.suspend);
    return decided;
  }

  /** Applies a changed cluster file. If it is invalid, the previous spec stays in effect. */
  async #reloadFile(): Promise<void> {
    const platform = this.#platform;
    const { accepted, generation } = platform.state;
    const reading = this.#reader(accepted);
    if (reading.kind === "unchanged") return;
    const refusal = reading.kind === "refused" ? reading.message : renameProblem(reading.cluster, platform.state);
    if (refusal !== undefined || reading.kind === "refused") {
      await platform
        .update({ refusedFile: refusal })
        .finally(() => this.#emit(`the cluster file was rejected: ${refusal ?? ""}`));
      return;
    }
    const hasChanged = !isSame(accepted, reading.cluster);
    const change = hasChanged ? { accepted: reading.cluster, generation: generation + 1 } : {};
    try {
      await platform.update({ ...change, refusedFile: undefined });
    } finally {
      // The reader reports an edit only once, so it takes effect even on a full disk. The next save includes it.
      if (hasChanged) {
        this.#emit(`the cluster file has changed: generation ${generation + 1}`);
        this.#reportIgnoredFields(reading.cluster);
        this.#desired = resolveLocalCluster(reading.cluster, generation + 1);
      }
      await this.#acceptOtherDocuments(reading);
    }
  }

  async #acceptOtherDocuments(manifests: ClusterManifests): Promise<void> {
    const { keyspaces, unused } = manifests;
    await this.#backups.accept(manifests);
    if (unused.length > 0) this.#emit(`not used by a local cluster: ${unused.join(", ")}`);
    this.#data.accept(manifests.data ?? []);
    await this.#keyspaces.accept(keyspaces); // last, because it saves the state, which can fail
  }

  async #executeAll({ actions }: Plan): Promise<void> {
    const failures = new Map<string, string>();
    for (const action of actions) {
      if (this.#isClosing) return;
      const what = describeStep(action);
      try {
        await this.#platform.execute(action, this.#desired);
        this.#emit(`${what}: ${action.reason} (${action.proof})`);
      } catch (error) {
        const { code, message } = writeError("writing", error);
        const line = `${what}: ${code}: ${message}`;
        if (this.#failures.get(what) !== line) this.#emit(line);
        failures.set(what, line);
      }
    }
    this.#failures = failures;
  }

  /** Logs what newly needs a person, and when nothing does. Without a terminal, events are all that the user sees. */
  #reportBlocked({ blocked }: Plan): void {
    const lines = blocked.filter(({ isWaiting }) => isWaiting !== true).map(describeBlocked);
    const keyOf = (line: string): string => line.replace(/ [\d.]+/g, "");
    for (const line of lines) if (!this.#blocked.has(keyOf(line))) this.#emit(`Blocked: ${line}`);
    if (lines.length === 0 && this.#blocked.size > 0) this.#emit("No longer blocked");
    this.#blocked = new Set(lines.map(keyOf));
  }

  #publish(decided: Plan, iteration: number): void {
    const pending = this.#backups.isStandby ? [] : [...this.#keyspaces.problems, ...this.#data.problems];
    const pendingReason = this.#keyspaces.problems.length > 0 ? "KeyspacesPending" : "DataPending";
    const gatewayReason = this.#gateway?.isStarting ? "GatewayNotReady" : undefined;
    const reason = pending.length > 0 ? pendingReason : this.#backups.isBusy ? "BackupRunning" : gatewayReason;
    const shown = reason === undefined ? decided : withPending(decided, reason);
    const problems = [
      ...this.#failures.values(),
      ...pending,
      ...this.#backups.problems,
      ...(this.#gateway?.problems ?? []),
    ];
    this.#saveReport({
      conditions: this.#backups.conditions,
      backup: decided.status.backup,
      standby: decided.status.standby,
      pendingReason: reason,
      problems,
    });
    const status = describeCluster(this.#platform, this.#layout, shown, this.#status, problems);
    this.#status = status;
    this.#options.onStatus?.(status);
    for (const listener of [...this.#listeners]) listener(status, iteration);
  }

  /** Reports fields that apply only on Kubernetes, so that none is silently ignored. */
  #reportIgnoredFields(cluster: RheaCluster): void {
    const fields = fieldsWithoutLocalEffect(cluster);
    if (fields.length > 0) this.#emit(`fields that apply only on Kubernetes: ${fields.join(", ")}`);
  }

  #emit(line: string): void {
    this.#options.onEvent?.(line);
  }
}

function describeState({ cluster, problems }: LocalStatus): string {
  const ready = cluster.conditions.find(({ type }) => type === "Ready");
  return [ready?.message ?? "", ...cluster.plan.map(({ action }) => action), ...problems].join("; ");
}
