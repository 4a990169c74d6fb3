import type { Logger } from "@rhea/common";
import { OPENING_PHASES } from "@rhea/proto";
import type { RepairListener } from "./repair.js";

/** Logs the progress of a repair, and passes it on as a startup phase. */
export function logRepair(logger: Logger, onPhase?: (phase: string) => void): RepairListener {
  return ({ doneRatio, tableBytes, repairedKeys }) => {
    if (doneRatio < 1) {
      const phase = `${OPENING_PHASES.check} for stale rows: ${Math.floor(100 * doneRatio)}%`;
      onPhase?.(phase);
      logger.log("info", phase, { tableBytes, repairedKeys });
      return;
    }
    logger.log(repairedKeys > 0 ? "warn" : "info", "checked its data for stale rows", { tableBytes, repairedKeys });
  };
}
