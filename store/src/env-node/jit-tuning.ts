/**
 * Lowers V8's JIT thresholds under write load. A raft round calls hundreds of functions once each, which would stay
 * unoptimized for tens of thousands of rounds.
 */
import { setFlagsFromString } from "node:v8";
import type { Scheduler } from "@rhea/common";

const BY_CALLS = { eager: "--invocation-count-for-turbofan=400", usual: "--invocation-count-for-turbofan=3000" };
/** By Node's major version: V8 renames its flags, and complains of one that it does not know. */
const FLAGS: Readonly<Record<number, typeof BY_CALLS>> = {
  // Node 20 has no mid-tier compiler. With full inlining, compiling takes a fifth of the CPU while a load begins.
  20: {
    eager:
      "--interrupt-budget=2000 --ticks-before-optimization=1 --bytecode-size-allowance-per-tick=1100 --max-inlined-bytecode-size-cumulative=100",
    usual:
      "--interrupt-budget=67584 --ticks-before-optimization=3 --bytecode-size-allowance-per-tick=150 --max-inlined-bytecode-size-cumulative=920",
  },
  22: BY_CALLS,
  24: BY_CALLS,
  26: BY_CALLS,
};
const POLL_MS = 500;
/**
 * Polls without a write before the defaults are restored. An idle store would spend a quarter of its time compiling.
 */
const IDLE_POLLS = 6;
/**
 * Polls with writes before the thresholds are lowered, so that the compiler does not compete with connecting clients.
 */
const BUSY_POLLS = 4;

/** Has V8 optimize sooner for as long as the count of writes changes. */
export function optimizeSooner(scheduler: Scheduler, countWrites: () => number | undefined): void {
  const flags = FLAGS[Number.parseInt(process.versions.node)];
  if (flags === undefined) return;
  let [writes, idlePolls, busyPolls] = [countWrites(), 0, 0];
  const poll = (): void => {
    const before = writes;
    writes = countWrites();
    idlePolls = writes === before ? idlePolls + 1 : 0;
    if (idlePolls === 0 && ++busyPolls === BUSY_POLLS) setFlagsFromString(flags.eager);
    if (idlePolls === IDLE_POLLS && busyPolls >= BUSY_POLLS) setFlagsFromString(flags.usual);
    if (idlePolls === IDLE_POLLS) busyPolls = 0;
    scheduler.setTimer(POLL_MS, poll);
  };
  poll();
}
