import { RheaError, type Logger } from "@rhea/common";
import { listChains } from "../repository/catalog.js";
import { readLineage } from "../repository/lineage.js";
import { RangeMap } from "../repository/range-map.js";
import { isUnreadable } from "../repository/read-blocks.js";
import type { Repository } from "../repository/restore-point.js";
import type { ChainState } from "./chain-writer.js";

/**
 * Loads the newest continuous chain (base backup and increments) for a restarted agent, preferring one with a complete
 * point. Undefined if none is readable.
 */
export async function loadNewestChain(
  repository: Repository,
  clusterId: number,
  logger: Logger,
): Promise<ChainState | undefined> {
  const chains = (await listChains(repository.store, clusterId)).filter(({ isOnce }) => !isOnce);
  const chain = chains.findLast(({ entries }) => entries.some(({ isComplete }) => isComplete)) ?? chains.at(-1);
  const target = chain?.entries.at(-1);
  if (target === undefined) return undefined;
  const ranges = new RangeMap({ keepsChanges: false });
  let state: ChainState | undefined;
  try {
    for await (const last of readLineage(repository, chains, target)) {
      ranges.apply(last);
      state = { last, ranges };
    }
    return state;
  } catch (thrown) {
    if (!isUnreadable(thrown)) throw thrown;
    const { code, message } = RheaError.from(thrown);
    logger.log("warn", "cannot continue the last chain: taking a new base", { code, reason: message });
    return undefined;
  }
}
