/**
 * The programs of the image: the real `rhea-store` and `rhea-pd`, configured by their pod. Only the key-value engine
 * and PD's tick are the simulation's.
 */
import { ERROR_CODES, loadConfig, RheaError, type Logger } from "@rhea/common";
import { startMember, type Pd } from "@rhea/pd";
import { memberConfigOf, PD_CONFIG } from "@rhea/pd/env-node";
import { openMemoryKv, startStore, STORE_CONFIG, type StoreEnvironment } from "@rhea/store";
import type { SimRandom } from "@rhea/testkit";
import { OOM_KILLED, type Launch, type Program } from "../kubernetes/nodes/container.js";
import { mainContainer } from "../kubernetes/nodes/sidecars.js";
import type { ConsensusChecker } from "../world/consensus-checker.js";
import type { GroundTruth, ServingProcess } from "./ground-truth.js";
import { CRASHES_LATER, IMAGES, LOW_MEMORY } from "./names.js";

/** Raft's tick in these simulations: they last minutes, and idle ticks are most of their cost. */
export const TICK_MS = 250;

/** What programs need of their simulation. */
export interface ProgramContext {
  readonly random: SimRandom;
  readonly groundTruth: GroundTruth;
  readonly safety: ConsensusChecker;
  hasData(name: string): boolean;
  violation(what: string): void;
  /** PD has accepted this store or member. */
  onRegistered(name: string): void;
  loggerOf(name: string): Logger;
  /** A process exits with this error. */
  onFailure(name: string, error: RheaError): void;
}

interface Boot {
  readonly sources: { readonly argv: readonly string[]; readonly env: Readonly<Record<string, string>> };
  readonly env: StoreEnvironment;
  readonly openKv: (directory: string) => ReturnType<typeof openMemoryKv>;
  readonly onFatal: (error: RheaError) => void;
}

type Started = Pick<ServingProcess, "store" | "pd"> & { close(): Promise<void> };

/**
 * Runs the command of a container. A process is in `groundTruth.serving` from the end of its startup until it exits,
 * provided that its volume holds its data. On a wiped volume, only a process that the existing PD has accepted counts,
 * because a PD member that starts there without `--join` would found a second cluster.
 */
export function launchProgram(sim: ProgramContext, launch: Launch): Program {
  const { pod, machine, exit } = launch;
  const name = pod.metadata?.name ?? "";
  let serving: (ServingProcess & Started) | undefined;
  let state: "runs" | "stops" | "ended" = "runs";
  const onFatal = (thrown: unknown): void => {
    if (state === "ended") return;
    const error = RheaError.from(thrown);
    sim.onFailure(name, error);
    exit(ERROR_CODES[error.code].exit);
  };
  const boot: Boot = {
    sources: { argv: launch.argv, env: launch.variables },
    env: { ...machine, rng: sim.random, logger: sim.loggerOf(name) },
    openKv: (directory) => openMemoryKv({ disk: machine.disk, directory, rewriteBytes: 256 * 1024 }),
    onFatal,
  };
  const main = async (): Promise<void> => {
    const started = await (launch.command === "rhea-pd" ? runPd(boot) : runStore(boot, sim.safety));
    if (state !== "runs") return;
    serving = { ...started, name, node: pod.spec?.nodeName ?? "" };
    if (started.store !== undefined || launch.argv.some((arg) => arg.startsWith("--join="))) sim.onRegistered(name);
    if (sim.hasData(name)) sim.groundTruth.serving.add(serving);
    else if (started.pd !== undefined) sim.violation(`${name} begins a second PD on its wiped volume`);
  };
  machine.scheduler.setTimer(sim.random.between(100, 800), () => {
    if (launch.image === IMAGES.broken) exit(1);
    else if (launch.isLocked) exit(ERROR_CODES.LOCKED.exit);
    else main().catch(onFatal);
  });
  const isShortOfMemory = mainContainer(pod)?.resources?.limits?.["memory"] === LOW_MEMORY;
  if (isShortOfMemory || CRASHES_LATER in launch.variables)
    machine.scheduler.setTimer(sim.random.between(15_000, 60_000), () => exit(isShortOfMemory ? OOM_KILLED : 1));
  return {
    isReady: () => serving !== undefined && state === "runs" && serving.pd?.readiness.isReady !== false,
    terminate() {
      if (state !== "runs") return;
      state = "stops";
      (serving?.close() ?? Promise.resolve()).then(() => exit(0), onFatal);
    },
    onEnd() {
      state = "ended";
      if (serving !== undefined) sim.groundTruth.refresh().serving.delete(serving);
    },
  };
}

async function runStore({ sources, ...boot }: Boot, safety: ConsensusChecker): Promise<Started> {
  const config = loadConfig(STORE_CONFIG, sources);
  const store = await startStore(config, {
    ...boot,
    fakePd: undefined,
    statusAddress: config.statusAddress,
    engine: {
      observer: {
        // Only the length of the log is known here: 0 means beyond its end, and -1 an unknown term.
        onLeader: (groupId, peerId, term, lastIndex) =>
          safety.onLeader(groupId, peerId, term, (index) => (index > lastIndex ? 0 : -1)),
        onCommitted: (groupId, peerId, term, entries) => safety.onCommitted(groupId, peerId, term, entries),
        onHardState: (groupId, peerId, { term, vote }) => safety.onDurable(groupId, peerId, term, vote),
      },
    },
  });
  return { store, close: () => store.close() };
}

async function runPd({ sources, ...boot }: Boot): Promise<Started> {
  const config = loadConfig(PD_CONFIG, sources);
  let member = (): Pd | undefined => undefined;
  const running = await startMember(
    { ...memberConfigOf(config, boot.env.logger), raft: { tickMs: TICK_MS } },
    {
      ...boot,
      onLogLevel: () => undefined,
      openStatus: (given) => {
        member = given;
        return Promise.resolve({ address: config.statusAddress, close: () => Promise.resolve() });
      },
    },
  );
  const pd = member();
  return { ...(pd === undefined ? {} : { pd }), close: () => running.close() };
}
