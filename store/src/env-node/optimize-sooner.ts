/** A round of raft runs hundreds of functions once each. V8 would leave them slow for the first tens of thousands of rounds. */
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
};
const LOOK_MS = 500;
/** Looks without a write after which V8 is left alone again: an idle store would spend a quarter of its time compiling. */
const IDLE_LOOKS = 6;
/** And looks with writes before it is urged: as a load begins its clients still connect, and the compiler would take their cores. */
const BUSY_LOOKS = 4;

/** Has V8 optimize sooner for as long as the count of writes changes. */
export function optimizeSooner(scheduler: Scheduler, countWrites: () => number | undefined): void {
  const flags = FLAGS[Number.parseInt(process.versions.node)];
  if (flags === undefined) return;
  let [writes, idleLooks, busyLooks] = [countWrites(), 0, 0];
  const look = (): void => {
    const before = writes;
    writes = countWrites();
    idleLooks = writes === before ? idleLooks + 1 : 0;
    if (idleLooks === 0 && ++busyLooks === BUSY_LOOKS) setFlagsFromString(flags.eager);
    if (idleLooks === IDLE_LOOKS && busyLooks >= BUSY_LOOKS) setFlagsFromString(flags.usual);
    if (idleLooks === IDLE_LOOKS) busyLooks = 0;
    scheduler.setTimer(LOOK_MS, look);
  };
  look();
}
