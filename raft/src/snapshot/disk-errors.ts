import { isProgramError, RheaError, writeError } from "@rhea/common";

/**
 * Names what a disk threw: DISK_FULL where it is out of space, else DISK_FAILED. Errors of Rhea stay as they are, and a
 * mistake in the code is INTERNAL.
 */
export function diskError(what: string, thrown: unknown): RheaError {
  const error = writeError(what, thrown);
  if (error === thrown || error.code === "DISK_FULL" || isProgramError(thrown)) return error;
  return new RheaError("DISK_FAILED", `${what}: ${error.message}`, { cause: thrown });
}
