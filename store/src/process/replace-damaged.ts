/**
 * Replaces a store whose key-value engine is damaged. All its regions share the engine's tables, and a damaged block
 * can hide or misplace any key, so none of its replicas can be trusted. Like a store with a stale disk, it starts over
 * empty once PD confirms that its regions have a quorum without it.
 */
import { posix } from "node:path";
import { RheaError } from "@rhea/common";
import { readIdentity } from "@rhea/raft";
import { directoriesOf, type StoreConfig } from "./config.js";
import { reinitialize } from "./reinitialize.js";

/** Enough for elections, and for a restarted PD to hear from its stores. */
const CONSENT_MS = 30_000;

/** Whether an error is about the files of the engine in `engineDirectory`. */
export function isEngineDamage({ code, details }: RheaError, engineDirectory: string): boolean {
  return code === "CORRUPTION" && posix.normalize(details.file ?? "").startsWith(posix.normalize(engineDirectory));
}

/**
 * Resolves when the data is set aside, or the store is stopped. Otherwise the data stays as it is, and this throws:
 * CORRUPTION if it may be the last copy, DISK_LOST if somebody else has to replace the store.
 */
export async function replaceDamaged(
  damage: RheaError,
  config: StoreConfig,
  options: Pick<Parameters<typeof reinitialize>[0], "env" | "isStopped" | "onPhase" | "isPinned">,
): Promise<void> {
  const { env } = options;
  const directories = directoriesOf(config, env.disk);
  const identity = (await readIdentity(directories))?.data;
  if (identity?.name !== config.name || identity.clusterId !== (config.clusterId ?? identity.clusterId)) throw damage;
  const finding = damage.details.storeLoss ?? damage.message;
  env.logger.log("error", `${finding}: this store serves no more`, { code: damage.code });
  const { storeId, name, uuid } = identity;
  const endMs = env.clock.monotonicMs() + CONSENT_MS;
  await reinitialize({
    ...options,
    pd: config.pd,
    directories,
    identity,
    store: { storeId, name, uuid: Buffer.from(uuid, "hex") },
    refusal: new RheaError("DISK_LOST", damage.message, { cause: damage, details: { storeLoss: finding } }),
    disk: "damaged",
    onWaiting: (why) => {
      if (env.clock.monotonicMs() < endMs) return;
      const advice = "start PD and the other stores, or see docs/operating/recovery.md#handle-a-damaged-disk";
      const message = `${finding}; the data is kept, because it may be the last copy (${why}): ${advice}`;
      const { storeLoss: _, ...details } = damage.details;
      throw new RheaError("CORRUPTION", message, { cause: damage, details });
    },
  });
}
