/** Samples the probes and the event-loop lag once a second, and reports the medians of the last few samples. */
import type { RpcServer, TimerHandle } from "@rhea/common";
import { LatencyMethods, type StoreLatency } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import type { AddressCache } from "../pd-client/address-cache.js";
import { DiskProbe } from "./disk-probe.js";
import { NetworkProbe } from "./network-probe.js";
import { PauseDetector } from "./pause-detector.js";

const SAMPLE_MS = 1_000;
/** Counted in samples rather than time, so that a pause of any length is one outlier. */
const WINDOW = 5;
/** Random, because a fixed interval would fall into step with the period of a CPU quota. */
const TIMER_MS = { min: 75, spread: 100 } as const;
const TIMER_RESOLUTION_MS = 1;

type Sample = Omit<StoreLatency, "pauseMs">;

interface MonitoredStore {
  readonly storeId: number;
  readonly addresses: AddressCache;
  /** One on each of the store's volumes. */
  readonly directories: readonly string[];
  readonly electionTimeoutMs: number;
  /** Other stores learn it from their pings. */
  readonly avoidsLeaders: boolean;
}

export class LatencyMonitor {
  readonly #env: StoreEnvironment;
  readonly #disks: readonly DiskProbe[];
  readonly #network: NetworkProbe;
  readonly #pauses: PauseDetector;
  readonly #avoidsLeaders: boolean;
  #samples: Sample[] = [];
  #timer: TimerHandle | undefined;

  constructor(
    env: StoreEnvironment,
    { storeId, addresses, directories, electionTimeoutMs, avoidsLeaders }: MonitoredStore,
  ) {
    this.#pauses = new PauseDetector(electionTimeoutMs);
    this.#avoidsLeaders = avoidsLeaders;
    this.#env = env;
    this.#disks = directories.map((directory) => new DiskProbe(env, directory));
    this.#network = new NetworkProbe(env, storeId, addresses);
  }

  addService(server: RpcServer): void {
    server.unary(LatencyMethods.Ping, async () => ({
      loopLagMs: this.#median("loopLagMs"),
      avoidsLeaders: this.#avoidsLeaders,
    }));
  }

  /** Calls `report` every second once the window is full. */
  start(report: (latency: StoreLatency) => void): void {
    void this.#run(report);
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    this.#network.close();
    for (const disk of this.#disks) await disk.close();
  }

  async #run(report: (latency: StoreLatency) => void): Promise<never> {
    for (;;) {
      const loop = await this.#sampleLoop();
      const syncMs = Math.max(...this.#disks.map((disk) => disk.sample()));
      this.#samples = [...this.#samples, { ...loop, syncMs, roundTripMs: this.#network.sample() }].slice(-WINDOW);
      if (this.#samples.length < WINDOW) continue;
      report({
        syncMs: this.#median("syncMs"),
        loopLagMs: this.#median("loopLagMs"),
        roundTripMs: this.#median("roundTripMs"),
        cpuPercent: this.#median("cpuPercent"),
        pauseMs: this.#pauses.recurringPauseMs(this.#env.clock.monotonicMs()),
      });
    }
  }

  /** Takes about a second. It never resolves once the monitor is closed. */
  async #sampleLoop(): Promise<Pick<StoreLatency, "loopLagMs" | "cpuPercent">> {
    const { clock, rng, scheduler } = this.#env;
    const cpuMs = (): number => clock.usage?.().cpuMs ?? 0;
    const [startMs, startCpuMs] = [clock.monotonicMs(), cpuMs()];
    let [timers, plannedMs, elapsedMs] = [0, 0, 0];
    while (elapsedMs < SAMPLE_MS - TIMER_MS.min) {
      const delayMs = TIMER_MS.min + rng.int(TIMER_MS.spread);
      await new Promise<void>((resolve) => (this.#timer = scheduler.setTimer(delayMs, resolve)));
      timers++;
      plannedMs += delayMs + TIMER_RESOLUTION_MS;
      const nowMs = clock.monotonicMs();
      this.#pauses.onTimer(nowMs - startMs - elapsedMs - delayMs, nowMs);
      elapsedMs = nowMs - startMs;
    }
    return {
      loopLagMs: Math.max(0, elapsedMs - plannedMs) / timers,
      cpuPercent: (100 * (cpuMs() - startCpuMs)) / elapsedMs,
    };
  }

  #median(name: keyof Sample): number {
    const sorted = this.#samples.map((sample) => sample[name]).sort((a, b) => a - b);
    return Math.round(sorted[sorted.length >> 1] ?? 0);
  }
}
