import { RheaError, type Logger } from "@rhea/common";
import { listHeads, loadChain, type Chain } from "../repository/chain.js";
import { readLineage } from "../repository/lineage.js";
import { parseChain } from "../repository/names.js";
import { RangeMap } from "../repository/range-map.js";
import { isUnreadable } from "../repository/read-blocks.js";
import type { Repository } from "../repository/restore-point.js";
import type { ChainState } from "./chain-writer.js";
import { MAX_CLOCK_STEP_MS } from "./cluster-clock.js";

async function findNewestChain({ store }: Repository, clusterId: number, nowMs: number): Promise<Chain | undefined> {
  const names = new Set((await listHeads(store, `${clusterId}-`)).map(({ chain }) => chain));
  let unfinished: Chain | undefined;
  for (const name of [...names].filter((each) => !parseChain(each).isOnce).reverse()) {
    const chain = await loadChain(store, name);
    if ((chain.entries.at(-1)?.timeMs ?? 0) > nowMs + MAX_CLOCK_STEP_MS) continue;
    if (chain.entries.some(({ isComplete }) => isComplete)) return chain;
    unfinished ??= chain;
  }
  return unfinished;
}

/**
 * Loads the newest continuous chain (base backup and increments) for a restarted agent, preferring one with a complete
 * point. Undefined if none is readable. It passes over chains that are dated after `nowMs`.
 */
export async function loadNewestChain(
  repository: Repository,
  clusterId: number,
  logger: Logger,
  nowMs = Infinity,
): Promise<ChainState | undefined> {
  const chain = await findNewestChain(repository, clusterId, nowMs);
  const target = chain?.entries.at(-1);
  if (chain === undefined || target === undefined) return undefined;
  const ranges = new RangeMap({ keepsChanges: false });
  let state: ChainState | undefined;
  try {
    for await (const last of readLineage(repository, chain, target)) {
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
