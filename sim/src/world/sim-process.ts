/** A simulated process. Its disk and name survive restarts; each start is a new incarnation. */
import { RheaError } from "@rhea/common";
import type { StoreEnvironment } from "@rhea/store";
import { createProcessTime, createSimDisk, pickLoad, type ProcessTime, type SimDisk } from "@rhea/testkit";
import type { SimContext } from "./context.js";

/** One incarnation, as what runs in it sees it. */
export interface Incarnation {
  readonly env: StoreEnvironment;
  readonly isOver: () => boolean;
  /** Stops the process, unless this incarnation is over already. */
  readonly onFatal: (error: unknown) => void;
}

/** A fault of the simulated disk stops the process, as it should; anything else is a violation. */
export function isPlannedFault(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ("code" in at && (at.code === "EIO" || at.code === "ENOSPC")) return true;
  }
  return false;
}

/** Errors after which a process is replaced, never started again. */
export const FINAL = new Set(["DISK_LOST", "STALE_IDENTITY", "CORRUPTION"]);

/** A process that can be killed and started again. It begins with an empty disk, and not started. */
export abstract class SimProcess<Running> {
  readonly node: string;
  readonly disk: SimDisk;
  /** What its present incarnation has opened; undefined while down or starting. */
  running: Running | undefined;
  /** Counts starts. */
  incarnation = 0;
  /** It has ended permanently: somebody replaces it. */
  isLost = false;
  readonly #sim: SimContext;
  readonly #driftRatio: number;
  #present: { readonly time: ProcessTime; readonly network: { kill(): void } } | undefined;

  /** Its clock runs at 1 - `driftRatio` to 1 + `driftRatio`. A crash tears writes at multiples of `sectorBytes`. */
  constructor(sim: SimContext, node: string, driftRatio: number, sectorBytes?: number) {
    this.#sim = sim;
    this.#driftRatio = driftRatio;
    this.node = node;
    this.disk = createSimDisk(sim.queue, sim.random, sectorBytes);
  }

  /**
   * Runs at each start, and sets `running`. The process can be killed during any await, so an implementation must not
   * set it once `isOver` returns true.
   */
  protected abstract open(incarnation: Incarnation): Promise<void>;

  /** Checks why the process is about to stop. */
  protected abstract onFailure(error: RheaError): void;

  get isUp(): boolean {
    return this.#present !== undefined;
  }

  /** Does nothing if it is up or lost. Faults rely on that, because their scheduled restarts overlap with healing. */
  start(): void {
    if (this.isUp || this.isLost) return;
    const { queue, random, net, logger, wallOffsetMs = 0 } = this.#sim;
    const time = createProcessTime(queue, random, {
      rate: 1 - this.#driftRatio + random.fraction() * 2 * this.#driftRatio,
      wallOffsetMs: wallOffsetMs + random.between(-5_000, 5_000),
      load: pickLoad(random),
    });
    const network = net.processNet(this.node, time);
    this.#present = { time, network };
    this.incarnation++;
    const env = {
      clock: time.clock,
      scheduler: time.scheduler,
      rng: random,
      disk: this.disk.view(time),
      net: network.net,
      logger: logger.child({ process: this.node }),
    };
    const isOver = (): boolean => this.#present?.time !== time;
    const onFatal = (error: unknown): void => {
      if (isOver()) return;
      this.onFailure(RheaError.from(error));
      this.kill();
    };
    this.open({ env, isOver, onFatal }).catch(onFatal);
  }

  /** Starts it at a moment drawn from this range. */
  startLater(fromMs: number, toMs: number): void {
    this.#sim.later(fromMs, toMs, () => this.start());
  }

  /** kill -9: what was written stays. */
  kill(): void {
    if (!this.isUp) return;
    this.#end();
    this.disk.detach();
  }

  /** Power loss: what was not synced may be gone. */
  crash(): void {
    if (!this.isUp) return;
    this.#end();
    this.disk.crash();
  }

  /** SIGSTOP for a while. */
  pause(durationMs: number): void {
    this.#present?.time.pause(durationMs);
  }

  /** Moves the wall clock. */
  jumpWall(deltaMs: number): void {
    this.#present?.time.jumpWall(deltaMs);
  }

  /** Makes its disk fast and sound again, and starts it if it is down. */
  heal(): void {
    this.disk.slowByMs = 0;
    this.disk.failNext("write", "EIO", 0);
    this.disk.failNext("datasync", "EIO", 0);
    this.start();
  }

  #end(): void {
    this.#present?.time.kill();
    this.#present?.network.kill();
    this.#present = undefined;
    this.running = undefined;
  }
}
