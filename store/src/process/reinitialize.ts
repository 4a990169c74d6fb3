/**
 * Handles a stale disk, such as a restored volume snapshot, or a damaged one: asks PD for permission to reinitialize as
 * an empty store with a new id.
 *
 * A stale disk may have forgotten votes and log entries, so its store must not rejoin under its old ID. It may also
 * hold the last copy of a region, so nothing is moved until PD confirms that the data is no longer needed.
 */
import { ERROR_CODES, RheaError, rateLimitedLogger } from "@rhea/common";
import { PdMethods, type StoreInit } from "@rhea/proto";
import type { Identity, IdentityDirectories } from "@rhea/raft";
import type { StoreEnvironment } from "../base/api.js";
import { PdChannel } from "../pd-client/pd-channel.js";
import { setAside } from "./stale-data.js";

const CALL_MS = 10_000;
const PAUSE_MS = 1_000;
/** Also retried: an operator may restore PD's metadata, and another cluster's PD may hold the address temporarily. */
const WAITS: ReadonlySet<string> = new Set(["PD_RECORDS_LOST", "CLUSTER_MISMATCH", "DEADLINE_EXCEEDED", "CANCELLED"]);

/**
 * Waits for PD's consent and sets the data aside: the next start in these directories is that of a new store. `store`
 * is the identity that was refused. Throws `refusal`, with PD's reason, where somebody else has to replace the store.
 * False if `isStopped` before that.
 */
export async function reinitialize(options: {
  readonly env: StoreEnvironment;
  readonly pd: readonly string[];
  readonly directories: IdentityDirectories;
  readonly identity: Identity;
  /** Some retained data must stay until an operator drops it. */
  readonly isPinned: boolean;
  readonly store: StoreInit;
  readonly refusal: RheaError;
  readonly disk: "stale" | "damaged";
  readonly isStopped: () => boolean;
  /** Gets what PD is waiting for, once a second. May throw to give up. */
  readonly onWaiting?: (why: string) => void;
  readonly onPhase: (phase: string) => void;
}): Promise<boolean> {
  const { env, directories, identity, isPinned, store, refusal, disk, isStopped, onPhase } = options;
  const pd = new PdChannel({ ...env, addresses: options.pd });
  const logger = rateLimitedLogger(env.logger, env.clock);
  const { storeId = 0, name } = store;
  const wait = async (why: string): Promise<void> => {
    options.onWaiting?.(why);
    onPhase(`its disk is ${disk} (${refusal.message}); it starts over as soon as its data is no longer needed: ${why}`);
    logger.log("warn", `this disk is ${disk}: waiting until its data is no longer needed, or for \`rheactl recover\``, {
      storeId,
      name,
      why,
    });
    await pd.pause(PAUSE_MS);
  };
  try {
    while (!isStopped()) {
      const why = await requestConsent(pd, identity.clusterId, store, refusal);
      if (why !== "") {
        await wait(why);
        continue;
      }
      if (isStopped()) break;
      await setAside(directories, identity, isPinned);
      logger.log("warn", `set the ${disk} disk's data aside: starting over`, {
        storeId,
        name,
        ...(isPinned
          ? { pinned: `delete it by hand in ${directories.dataDirectory} when it is no longer needed` }
          : {}),
      });
      return true;
    }
    return false;
  } finally {
    pd.close();
  }
}

/** Returns what PD is waiting for, or "" once it consents. */
async function requestConsent(pd: PdChannel, clusterId: number, store: StoreInit, refusal: RheaError): Promise<string> {
  try {
    return (await pd.call(PdMethods.BeginAnew, { header: { clusterId }, store }, CALL_MS)).waitsFor;
  } catch (thrown) {
    const error = RheaError.from(thrown);
    if (ERROR_CODES[error.code].retryable || WAITS.has(error.code)) return `PD: ${error.message}`;
    throw new RheaError(refusal.code, `${refusal.message}; ${error.message}`, {
      cause: error,
      details: refusal.details,
    });
  }
}
