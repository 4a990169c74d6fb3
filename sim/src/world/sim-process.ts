/** One process of a store world: its disk and its name stay, its lives come and go. Stores and PD members are both of them. */
import { RheaError, silentLogger, type Logger } from "@rhea/common";
import type { StoreEnvironment } from "@rhea/store";
import {
  createProcessTime,
  createSimDisk,
  pickPace,
  type EventQueue,
  type ProcessTime,
  type SimDisk,
  type SimNet,
  type SimRandom,
} from "@rhea/testkit";

/** What all processes of a world share. */
export interface ProcessSetting {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: SimNet;
  readonly logger?: Logger | undefined;
  /** A failure that is a bug or a violated invariant, not a planned fault. */
  readonly onViolation: (error: Error) => void;
}

/** One life, as what runs in it sees it. */
export interface Life {
  readonly env: StoreEnvironment;
  /** The process must stop. */
  readonly onFatal: (error: RheaError) => void;
}

/** A process that can be killed and started again. */
export interface SimProcess<Running> {
  readonly node: string;
  readonly disk: SimDisk;
  /** Undefined while down or starting. */
  readonly running: Running | undefined;
  readonly isUp: boolean;
  /** Why it has ended for good: somebody replaces it. */
  readonly refusal: RheaError | undefined;
  /** Its disk was lost or set back, or its cluster let it go: it may end for good. */
  mayEnd: boolean;
  /** It may be told that it was removed at any later time: a call to drain had no answer when it was cancelled, and may still arrive. */
  hasStrayDrain: boolean;
  start(): void;
  /** kill -9: what was written stays. */
  kill(): void;
  /** Power loss: what was not synced may be gone. */
  crash(): void;
  /** SIGSTOP for a while. */
  pause(durationMs: number): void;
  /** Moves the wall clock. */
  jumpWall(deltaMs: number): void;
}

/** A fault of the simulated disk stops the process, as it should; anything else is a finding. */
export function isPlannedFault(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ("code" in at && (at.code === "EIO" || at.code === "ENOSPC")) return true;
  }
  return false;
}

/** Errors after which a process is replaced, never started again. */
export const FINAL = new Set(["DISK_LOST", "STALE_IDENTITY", "CORRUPTION"]);

/** Makes a process that is not started. `open` runs at each start. */
export function createSimProcess<Running>(
  { queue, random, net, logger = silentLogger, onViolation }: ProcessSetting,
  node: string,
  open: (life: Life) => Promise<Running>,
): SimProcess<Running> {
  const disk = createSimDisk(queue, random);
  let time: ProcessTime | undefined;
  let network: ReturnType<SimNet["processNet"]> | undefined;
  let running: Running | undefined;
  let refusal: RheaError | undefined;

  const fail = (thrown: unknown, own: ProcessTime): void => {
    if (time !== own) return;
    const error = RheaError.from(thrown);
    const isLetGo = process.hasStrayDrain && error.message.includes("removed from the cluster");
    if ((process.mayEnd || isLetGo) && FINAL.has(error.code)) refusal = error;
    else if (!isPlannedFault(thrown))
      onViolation(new RheaError(error.code, `${node}: ${error.message}`, { cause: error }));
    process.kill();
  };
  const end = (): void => {
    time?.kill();
    network?.kill();
    time = undefined;
    network = undefined;
    running = undefined;
  };

  const process: SimProcess<Running> = {
    node,
    disk,
    mayEnd: false,
    hasStrayDrain: false,
    get running() {
      return running;
    },
    get isUp() {
      return time !== undefined;
    },
    get refusal() {
      return refusal;
    },
    start() {
      if (time !== undefined || refusal !== undefined) return;
      const own = createProcessTime(queue, random, {
        rate: 0.99 + random.fraction() * 0.02,
        wallOffsetMs: random.between(-5_000, 5_000),
        pace: pickPace(random),
      });
      time = own;
      network = net.processNet(node, own);
      const { clock, scheduler } = own;
      const env = {
        clock,
        scheduler,
        rng: random,
        disk: disk.view(own),
        net: network.net,
        logger: logger.child({ process: node }),
      };
      const onFatal = (error: RheaError): void => {
        fail(error, own);
      };
      open({ env, onFatal }).then((opened) => {
        if (time === own) running = opened;
      }, onFatal);
    },
    kill() {
      if (time === undefined) return;
      end();
      disk.detach();
    },
    crash() {
      if (time === undefined) return;
      end();
      disk.crash();
    },
    pause: (durationMs) => time?.pause(durationMs),
    jumpWall: (deltaMs) => time?.jumpWall(deltaMs),
  };
  return process;
}
