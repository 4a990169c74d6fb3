/** The range checks of options. Both throw INVALID_ARGUMENT. */
import { mismatch } from "./arguments/checks.js";

/** Accepts fractions, which computed durations often have. */
export function numberOption(value: unknown, name: string, min: number, max: number): number {
  if (typeof value === "number" && value >= min && value <= max) return value;
  return refuse(value, name, `a number in ${min}..${max}`);
}

/** `fallback`: for an option that is not given. */
export function integerOption<Fallback>(
  value: number | undefined,
  name: string,
  fallback: Fallback,
  min: number,
  max: number,
): number | Fallback {
  if (value === undefined) return fallback;
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  return refuse(value, name, `a whole number in ${min}..${max}`);
}

function refuse(value: unknown, name: string, expected: string): never {
  throw mismatch(`option ${name}`, value, expected);
}
