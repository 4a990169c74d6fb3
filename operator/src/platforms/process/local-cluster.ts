import { InvariantError, RheaError, drawClusterId, writeError } from "@rhea/common";
import { nodeClock, nodeRng } from "@rhea/common/env-node";
import {
  fieldsWithoutLocalEffect,
  resolveLocalCluster,
  type DesiredCluster,
  type RheaCluster,
} from "../../api/index.js";
import { describeStep, plan, type Plan } from "../../plan/index.js";
import { namedClusterId } from "../../specs/index.js";
import { createAlarm } from "./alarm.js";
import { createSourceReader, type ClusterSource, type SourceReader } from "./cluster-source.js";
import { startCommand, type CommandNames } from "./command-names.js";
import { refuseLostState, requireCluster, requirePlace } from "./data-dir.js";
import { takeInFound } from "./found-directories.js";
import { layoutOf, type Layout } from "./layout.js";
import { describeCluster, type LocalStatus } from "./local-status.js";
import { lockDataDir, type DataDirLock } from "./lock.js";
import { countProcesses } from "./maintenance.js";
import { BUILT_PROGRAMS, type Programs } from "./platform-options.js";
import { settlePlace, type PlaceAnswer } from "./place.js";
import { Platform } from "./platform.js";
import { PORT_BASE_RANGE, isPortBase, withPortBase } from "./port-base.js";
import { newState, readState, writeState, type OperatorState } from "./state-file.js";
import { refuseTwin } from "./twin.js";

/** Time between two looks while the cluster is not settled, and when it is. */
const BUSY_INTERVAL_MS = 250;
const SETTLED_INTERVAL_MS = 1_000;

export interface LocalClusterOptions {
  /** Everything of the cluster lies below this directory. Made if absent. */
  readonly dataDir: string;
  /** A file, watched for changes, or a fixed cluster. */
  readonly source: ClusterSource;
  /** A file that a user has named, which the data directory remembers. */
  readonly namedFile?: string | undefined;
  /**
   * What a data directory that is not where it was is: `moved`, and goes on; or `copied`, and becomes a cluster of its own with a new id.
   * Default: such a directory is refused.
   */
  readonly place?: PlaceAnswer | undefined;
  /** `default` (the default): 7400 and upwards, replaced where busy; `free`: any free ports. */
  readonly ports?: "default" | "free";
  /**
   * The first port, 1024 to 64000; overrides `ports`. The data directory remembers it. It moves the ports of a stopped cluster, and is
   * refused for one that runs with another base.
   */
  readonly portBase?: number | undefined;
  /** Kills the servers if this process ends, in whatever way, before `stop()` or `detach()`. Default false: the next operator adopts them. */
  readonly killOnExit?: boolean;
  /** The commands that messages suggest. Default: those of a checkout. */
  readonly commands?: CommandNames;
  /** Default: the built programs of this project. */
  readonly programs?: Programs;
  /** Hears in one line each what happens. */
  readonly onEvent?: (line: string) => void;
  /** Hears every new status. */
  readonly onStatus?: (status: LocalStatus) => void;
  /** What decides. Default: {@link plan}. */
  readonly decide?: typeof plan;
}

/** A local cluster under the operator's care in this process. */
export interface LocalCluster {
  readonly dataDir: string;
  /**
   * Never resolves; rejects when a bug has ended the care, or with DISK_LOST when the data directory was moved or deleted. The processes run on
   * until {@link LocalCluster.stop}.
   */
  readonly failure: Promise<never>;
  status(): LocalStatus;
  /**
   * Resolves with the first status for which `holds`, of those that were looked at after this call.
   *
   * @throws {RheaError} DEADLINE_EXCEEDED naming `what` and what stands in the way
   */
  until(what: string, timeoutMs: number, holds: (status: LocalStatus) => boolean): Promise<LocalStatus>;
  /** Resolves when the cluster is Ready. */
  ready(timeoutMs: number): Promise<LocalStatus>;
  /** Sends a signal to a process as a stranger would. */
  kill(name: string, signal: NodeJS.Signals): void;
  /** Stops the stores, then PD; data stay. Idempotent. */
  stop(): Promise<void>;
  /** Lets go of the cluster; its processes run on and the next operator adopts them. Idempotent. */
  detach(): Promise<void>;
}

/**
 * Brings up a cluster of local processes and keeps reconciling: what `npm start` runs.
 *
 * @throws {RheaError} INVALID_CONFIG for a wrong cluster file (nothing is started or made), LOCKED if another process has the directory,
 *   OPERATION_REFUSED for a directory that was moved or copied here, NOT_FOUND for `place` where there is no cluster
 */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const layout = layoutOf(options.dataDir, options.commands);
  if (options.portBase !== undefined && !isPortBase(options.portBase))
    throw new RheaError("INVALID_ARGUMENT", `portBase is ${options.portBase}: expected ${PORT_BASE_RANGE}`);
  const reader = createSourceReader(options.source);
  requirePlace(layout);
  if (options.place !== undefined) requireCluster(layout);
  const first = firstReading(reader, layout); // before the lock: a wrong file leaves no trace
  const lock = lockDataDir(layout);
  try {
    const before = readState(layout);
    if (before === undefined) refuseLostState(layout);
    const state =
      before === undefined
        ? settlePlace(layout, newState(nameOf(first), first, idFor(first)), undefined, nodeRng)
        : {
            ...(await resume(layout, before, options.place)),
            accepted: first,
            refusedFile: undefined,
            generation: before.generation + (isSame(before.accepted, first) ? 0 : 1),
          };
    const found = takeInFound(layout, { ...state, namedFile: options.namedFile ?? state.namedFile });
    const initial = applyPortBase(layout, found.state, options.portBase);
    await writeState(layout, initial);
    if (found.names.length > 0)
      options.onEvent?.(
        `${layout.stateFile} is an older copy: adopting ${found.names.join(", ")} by their directories`,
      );
    return await new Operator(options, layout, lock, reader, initial).start();
  } catch (error) {
    lock.release();
    throw error;
  }
}

function applyPortBase(layout: Layout, state: OperatorState, portBase: number | undefined): OperatorState {
  if (portBase === undefined) return state;
  if (countProcesses(layout, state) === 0) return withPortBase(state, portBase);
  if (portBase === state.portBase) return state;
  throw new RheaError(
    "OPERATION_REFUSED",
    `the cluster is running on other ports: run ${stopCommand(layout)} before --port-base ${portBase}`,
  );
}

const stopCommand = ({ commands, root }: Layout) => startCommand(commands, "--stop", "--data-dir", root);

/** The state of a cluster that goes on here: it is the only one of its id, and its processes are of that id. */
async function resume(layout: Layout, before: OperatorState, place: PlaceAnswer | undefined): Promise<OperatorState> {
  const state = settlePlace(layout, before, place, nodeRng);
  if (countProcesses(layout, before) === 0) await refuseTwin(layout, state);
  else if (state.clusterId !== before.clusterId)
    throw new RheaError("OPERATION_REFUSED", `${layout.root} is in use: run ${stopCommand(layout)} before --copied`);
  return state;
}

function firstReading(reader: SourceReader, layout: Layout): RheaCluster {
  const before = readState(layout);
  const reading = reader(before?.accepted);
  if (reading.kind === "refused") throw new RheaError("INVALID_CONFIG", reading.message);
  if (reading.kind === "unchanged")
    throw new RheaError("INTERNAL", "the first reading of a cluster cannot be unchanged");
  const refusal = refusalOfName(reading.cluster, before);
  if (refusal !== undefined) throw new RheaError("INVALID_CONFIG", refusal);
  return reading.cluster;
}

function refusalOfName(cluster: RheaCluster, before: OperatorState | undefined): string | undefined {
  if (before === undefined || nameOf(cluster) === before.name) return undefined;
  return `metadata.name is ${nameOf(cluster)}, but the data directory belongs to cluster ${before.name}: restore the name, or choose another --data-dir`;
}

const idFor = (cluster: RheaCluster) => namedClusterId(cluster) ?? drawClusterId(nodeRng);
const nameOf = (cluster: RheaCluster) => cluster.metadata?.name ?? "";
const isSame = (a: RheaCluster, b: RheaCluster) => JSON.stringify(a) === JSON.stringify(b);

/** Looks at the cluster, decides and acts, over and over. */
class Operator implements LocalCluster {
  readonly dataDir: string;
  readonly #options: LocalClusterOptions;
  readonly #layout: Layout;
  readonly #lock: DataDirLock;
  readonly #reader: SourceReader;
  readonly #platform: Platform;
  readonly #alarm = createAlarm();
  readonly #listeners = new Set<(status: LocalStatus, look: number) => void>();
  /** Actions that failed when they were tried last, by description. */
  #failures = new Map<string, string>();
  #desired: DesiredCluster;
  #status: LocalStatus | undefined;
  /** Counts the looks that were begun. */
  #looks = 0;
  #looping = Promise.resolve();
  #isClosing = false;
  #ending: Promise<void> | undefined;

  constructor(
    options: LocalClusterOptions,
    layout: Layout,
    lock: DataDirLock,
    reader: SourceReader,
    state: OperatorState,
  ) {
    this.dataDir = layout.root;
    this.#options = options;
    this.#layout = layout;
    this.#lock = lock;
    this.#reader = reader;
    this.#desired = resolveLocalCluster(state.accepted, state.generation);
    this.#platform = new Platform({
      layout,
      state,
      ports: options.ports ?? "default",
      programs: options.programs ?? BUILT_PROGRAMS,
      killOnExit: options.killOnExit,
      onEvent: (line) => this.#tell(line),
      onEnd: () => this.#alarm.ring(),
    });
  }

  /** Resolves after the first look. */
  async start(): Promise<this> {
    this.#platform.adopt();
    this.#tellOfOtherFields(this.#platform.state.accepted);
    await this.#reconcile();
    this.#looping = this.#loop();
    this.#looping.catch((error: unknown) => this.#tell(`the operator has stopped: ${RheaError.from(error).message}`));
    return this;
  }

  get failure(): Promise<never> {
    return new Promise((_, reject) => void this.#looping.catch(reject));
  }

  status(): LocalStatus {
    if (this.#status === undefined) throw new RheaError("INTERNAL", "the cluster has no status yet");
    return this.#status;
  }

  until(what: string, timeoutMs: number, holds: (status: LocalStatus) => boolean): Promise<LocalStatus> {
    return new Promise((resolve, reject) => {
      const finish = () => {
        clearTimeout(timer);
        this.#listeners.delete(listener);
      };
      const begun = this.#looks;
      const listener = (next: LocalStatus, look: number) => {
        if (look <= begun || !holds(next)) return;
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
      this.#alarm.ring();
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
    this.#alarm.ring();
    try {
      await this.#looping;
    } finally {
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
        // A full disk, say: what cannot be written down now may be later. Only a bug, or a data directory that is gone, ends the loop.
        const { code, message } = RheaError.from(error);
        if (error instanceof InvariantError || code === "DISK_LOST") throw error;
        if (message !== failure) this.#tell(`reconcile failed, retrying: ${message}`);
        failure = message;
      }
      await this.#alarm.wait(isBusy ? BUSY_INTERVAL_MS : SETTLED_INTERVAL_MS);
    }
  }

  async #reconcile(): Promise<Plan> {
    const look = ++this.#looks;
    await this.#takeOverFile();
    const observed = await this.#platform.observe(this.#desired);
    this.#lock.requireHeld();
    const decided = (this.#options.decide ?? plan)(observed, this.#desired, nodeClock.monotonicMs());
    this.#platform.remember(decided.autoscale);
    this.#publish(decided, look);
    if (decided.mode === "Reconcile" && decided.actions.length > 0) {
      await this.#executeAll(decided);
      this.#publish(decided, look); // with the processes and ports that are there now
    }
    return decided;
  }

  /** Takes over a changed cluster file; a wrong one leaves the old cluster wanted. */
  async #takeOverFile(): Promise<void> {
    const platform = this.#platform;
    const { accepted, generation } = platform.state;
    const reading = this.#reader(accepted);
    if (reading.kind === "unchanged") return;
    const refusal = reading.kind === "refused" ? reading.message : refusalOfName(reading.cluster, platform.state);
    if (refusal !== platform.state.refusedFile) await platform.update({ refusedFile: refusal });
    if (refusal !== undefined || reading.kind === "refused") {
      this.#tell(`the cluster file was rejected: ${refusal ?? ""}`);
    } else if (!isSame(accepted, reading.cluster)) {
      await platform.update({ accepted: reading.cluster, generation: generation + 1 });
      this.#tell(`the cluster file has changed: generation ${generation + 1}`);
      this.#tellOfOtherFields(reading.cluster);
      this.#desired = resolveLocalCluster(reading.cluster, generation + 1);
    }
  }

  async #executeAll({ actions }: Plan): Promise<void> {
    const failures = new Map<string, string>();
    for (const action of actions) {
      if (this.#isClosing) return;
      const what = describeStep(action);
      try {
        await this.#platform.execute(action, this.#desired);
        this.#tell(`${what}: ${action.reason} (${action.proof})`);
      } catch (error) {
        const { code, message } = writeError("writing", error);
        const line = `${what}: ${code}: ${message}`;
        if (this.#failures.get(what) !== line) this.#tell(line);
        failures.set(what, line);
      }
    }
    this.#failures = failures;
  }

  #publish(decided: Plan, look: number): void {
    const status = describeCluster(this.#platform, this.#layout, decided, this.#status, [...this.#failures.values()]);
    this.#status = status;
    this.#options.onStatus?.(status);
    for (const listener of [...this.#listeners]) listener(status, look);
  }

  /** One file serves here and on Kubernetes; what it says to Kubernetes alone is not passed over in silence. */
  #tellOfOtherFields(cluster: RheaCluster): void {
    const fields = fieldsWithoutLocalEffect(cluster);
    if (fields.length > 0) this.#tell(`fields that apply only on Kubernetes: ${fields.join(", ")}`);
  }

  #tell(line: string): void {
    this.#options.onEvent?.(line);
  }
}

function describeState({ cluster, problems }: LocalStatus): string {
  const ready = cluster.conditions.find(({ type }) => type === "Ready");
  return [ready?.message ?? "", ...cluster.plan.map(({ action }) => action), ...problems].join("; ");
}
