/** Time, timers and randomness of Node. */
import { randomBytes, randomInt } from "node:crypto";
import { performance } from "node:perf_hooks";
import type { Clock, Rng, Scheduler } from "../env.js";

/** The process's clock. */
export const nodeClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  usage() {
    const { userCPUTime, systemCPUTime, involuntaryContextSwitches } = process.resourceUsage();
    return { cpuMs: (userCPUTime + systemCPUTime) / 1_000, preemptions: involuntaryContextSwitches };
  },
};

/** The process's event loop. Timers are unreferenced: they alone do not keep the process alive. */
export const nodeScheduler: Scheduler = {
  setTimer(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    timer.unref();
    return {
      cancel: () => {
        clearTimeout(timer);
      },
    };
  },
  nextTurn(run) {
    setImmediate(run);
  },
};

/** Timers that keep the process alive, for a client: it sets them only while a caller awaits a call. */
export const keepAliveScheduler: Scheduler = {
  ...nodeScheduler,
  setTimer(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

const collected = new FinalizationRegistry<() => unknown>((release) => void release());

/** Calls `release`, which must not refer to `target`, some time after `target` has become unreachable. */
export function onCollected(target: object, release: () => unknown): void {
  collected.register(target, release);
}

/** The system's random source. It must be cryptographically secure: token secrets and encryption salts come from it. */
export const nodeRng: Rng = {
  int: (bound) => randomInt(bound),
  bytes: (length) => randomBytes(length),
};
