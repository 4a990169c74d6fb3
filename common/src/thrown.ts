/**
 * Classifies thrown values without `instanceof`. Under Jest, code runs in a context of its own, and the errors of
 * Node's modules are no instances of its `Error`.
 */

/** Whether the value is an error of any JavaScript realm. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Error.isError(value);
}

/** Whether the value is a RangeError of any realm, such as `Buffer` throws for a read beyond its end. */
export function isRangeError(value: unknown): value is RangeError {
  return isError(value) && value.name === "RangeError";
}

/** Whether the value reports a mistake in code or in an argument, rather than a failure of the system. */
export function isProgramError(value: unknown): boolean {
  return isError(value) && ["TypeError", "RangeError", "ReferenceError", "SyntaxError"].includes(value.name);
}

/** The `code` of an error, such as "ENOENT"; empty if it has none. */
export function systemErrorCode(value: unknown): string {
  return isError(value) && "code" in value && typeof value.code === "string" ? value.code : "";
}
