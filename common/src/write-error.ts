import { RheaError } from "./errors.js";
import { systemErrorCode } from "./thrown.js";

const OPEN_FILES = "raise the limit on open files (ulimit -n)";
const PERMISSIONS = "give this process's user access to the directory";
/** For the failures of file operations that a healthy disk has too. */
const ADVICE: Readonly<Record<string, string>> = {
  EMFILE: OPEN_FILES,
  ENFILE: OPEN_FILES,
  EACCES: PERMISSIONS,
  EPERM: PERMISSIONS,
  ENOMEM: "give this process more memory",
};

/** What to do about a failed file operation: `otherwise`, unless the error shows that the disk is not at fault. */
export function fileAdvice(thrown: unknown, otherwise = "check the disk"): string {
  return ADVICE[systemErrorCode(thrown)] ?? otherwise;
}

/**
 * Converts a failed write's error: ENOSPC and EDQUOT become DISK_FULL, and the rest go through {@link RheaError.from}.
 */
export function writeError(what: string, thrown: unknown): RheaError {
  const code = systemErrorCode(thrown);
  if (code !== "ENOSPC" && code !== "EDQUOT") return RheaError.from(thrown);
  return new RheaError("DISK_FULL", `${what}: no space left: ${RheaError.from(thrown).message}`, { cause: thrown });
}
