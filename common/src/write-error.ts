import { RheaError } from "./errors.js";

/**
 * Converts a failed write's error: ENOSPC and EDQUOT become DISK_FULL, and the rest go through {@link RheaError.from}.
 */
export function writeError(what: string, thrown: unknown): RheaError {
  const code = thrown instanceof Error && "code" in thrown ? thrown.code : undefined;
  if (code !== "ENOSPC" && code !== "EDQUOT") return RheaError.from(thrown);
  return new RheaError("DISK_FULL", `${what}: no space left: ${RheaError.from(thrown).message}`, { cause: thrown });
}
