import { RheaError, type ErrorCode } from "@rhea/common";

function codeOf({ code = "", syscall }: NodeJS.ErrnoException): ErrorCode {
  if (["ENOSPC", "EDQUOT", "EFBIG"].includes(code)) return "DISK_FULL";
  return syscall === "open" ? "INVALID_ARGUMENT" : "DISK_FAILED";
}

/** Wraps the system error of a write to `target`. */
export function outputError(target: string, cause: unknown): RheaError {
  const error = cause as NodeJS.ErrnoException;
  return new RheaError(codeOf(error), `${target} cannot be written: ${error.message}`, { cause });
}
