import { RheaError } from "./errors.js";

/** Names what writing threw: DISK_FULL where it is out of space, else what {@link RheaError.from} makes of it. */
export function writeError(what: string, thrown: unknown): RheaError {
  const code = thrown instanceof Error && "code" in thrown ? thrown.code : undefined;
  if (code !== "ENOSPC" && code !== "EDQUOT") return RheaError.from(thrown);
  return new RheaError("DISK_FULL", `${what}: no space left: ${RheaError.from(thrown).message}`, { cause: thrown });
}
