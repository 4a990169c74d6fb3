import { existsSync, globSync } from "node:fs";
import { join } from "node:path";
import { RheaError, type Logger } from "@rhea/common";
import type { KvEngine } from "@rhea/store";
import { logRepair, openLevelKv, openLockedMemoryKv } from "@rhea/store/env-node";

/** Opens a member's engine, and locks its directory. Throws INVALID_CONFIG if the other engine has created it. */
export async function openPdKv(engine: string, directory: string, logger: Logger): Promise<KvEngine> {
  const isOther =
    engine === "memory" ? existsSync(join(directory, "CURRENT")) : globSync("journal-*", { cwd: directory }).length > 0;
  if (isOther)
    throw new RheaError("INVALID_CONFIG", `${directory} was not created with engine ${engine}, and cannot be changed`);
  if (engine === "memory") return openLockedMemoryKv(directory);
  return openLevelKv({
    directory,
    cacheBytes: 8 << 20,
    writeBufferBytes: 8 << 20,
    onRepair: logRepair(logger),
    scrub: { bytesPerSecond: 1 << 20, logger },
  });
}
