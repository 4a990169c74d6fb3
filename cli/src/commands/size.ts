/** Flags that take a size. */
import { RheaError, bytesText, parseSize } from "@rhea/common";
import { plainDigits } from "./context.js";

/** Reads a size such as `1.5Gi` within inclusive bounds, and returns bytes. Throws INVALID_ARGUMENT. */
export function sizeBytes(text: string, flag: string, { min, max } = { min: 0, max: Number.MAX_SAFE_INTEGER }): number {
  const { value, problem } = parseSize(plainDigits(text));
  if (value !== undefined && value >= min && value <= max) return value;
  const reason = problem ?? `expected a size from ${bytesText(min)} to ${bytesText(max)}`;
  throw new RheaError("INVALID_ARGUMENT", `${flag}: ${JSON.stringify(text)} given, ${reason}`);
}
