/** Translates the errors of classic-level. */
import { isError, RheaError, lostStore } from "@rhea/common";

function codeOf(error: unknown): string {
  return isError(error) && "code" in error ? String(error.code) : "";
}

function messageOf(error: unknown): string {
  if (!isError(error)) return String(error);
  return isError(error.cause) ? `${error.message}: ${error.cause.message}` : error.message;
}

/** The error for files that are damaged or missing. */
export function damagedError(file: string, problem: string, cause?: unknown): RheaError {
  const advice = "replace this store, do not repair the files";
  return lostStore("CORRUPTION", `${file}: ${problem}`, { advice, cause, details: { file } });
}

export function openError(directory: string, error: unknown): RheaError {
  if (error instanceof RheaError && error.code !== "INTERNAL") return error;
  const code = codeOf(isError(error) && error.cause !== undefined ? error.cause : error);
  if (code === "LEVEL_LOCKED") {
    return new RheaError("LOCKED", `${directory}: another process has this directory open; stop it first`, {
      cause: error,
    });
  }
  // LevelDB reports a missing manifest as an I/O error.
  const lacksManifest = /\/MANIFEST-\d+: No such file/.test(messageOf(error));
  if (code === "LEVEL_CORRUPTION" || lacksManifest) return damagedError(directory, messageOf(error), error);
  return new RheaError("DISK_FAILED", `${directory}: could not open: ${messageOf(error)}`, { cause: error });
}

/** A synchronous get reports one without a code. */
export const isIoError = (error: unknown): boolean => messageOf(error).startsWith("IO error: ");

export function readError(directory: string, error: unknown): RheaError {
  if (codeOf(error) === "LEVEL_CORRUPTION") return damagedError(directory, messageOf(error), error);
  return new RheaError("DISK_FAILED", `${directory}: could not read: ${messageOf(error)}`, {
    cause: error,
    details: { file: directory },
  });
}

/** `what` completes "could not". A write also reports that a compaction has met a damaged block. */
export function writeError(directory: string, what: string, error: unknown): RheaError {
  if (error instanceof RheaError && error.code === "CORRUPTION") return error;
  if (codeOf(error) === "LEVEL_CORRUPTION") return damagedError(directory, messageOf(error), error);
  return new RheaError("DISK_FAILED", `${directory}: could not ${what}: ${messageOf(error)}; the process must stop`, {
    cause: error,
  });
}
