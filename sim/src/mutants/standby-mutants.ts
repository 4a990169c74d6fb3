/** Mutants in the changes of a standby's role. */
import type { TestedMutant } from "./mutant.js";

const FILE = "sim/src/standby/standby-world.test.ts";
const SWITCHOVERS = [FILE, "faults at the steps of a switchover"] as const;
const FAILOVERS = [FILE, "faults at the steps of a failover"] as const;

export const STANDBY_MUTANTS: readonly TestedMutant[] = [
  {
    name: "earlyPromotion",
    file: "backup/src/standby/roles.ts",
    find: "if (this.isUrgent) await this.#publish(sites, true);",
    replace:
      "if (this.isUrgent) await beginFailover(this.#site, this.#options.repository, Math.floor(this.#options.env.clock.wallMs()), {});",
    breaks: "a standby promotes itself once both sites ask for a switchover, before the primary has handed over",
    test: SWITCHOVERS,
  },
  {
    name: "finalPointBeforeFence",
    file: "backup/src/standby/handover.ts",
    find: "await site.setMode(FenceMode.FENCE_CLOSED);",
    replace: "",
    breaks: "a primary takes writes after its final point",
    test: SWITCHOVERS,
  },
  {
    name: "failbackKeepsDivergedRows",
    file: "backup/src/standby/delta.ts",
    find: "if (isFullCopy) copied.push({ start, end });",
    replace: "if (isFullCopy && after !== undefined) copied.push({ start, end });",
    breaks: "a former primary keeps rows that the new one lacks",
    test: FAILOVERS,
  },
];
