/** Kubernetes quantities. Besides the units of a size they have fractions and `m` for thousandths. */
import { parseSize } from "@rhea/common";

/**
 * Turns a quantity such as `1.5Gi` into whole bytes; NaN if it is none. The API server rewrites a claim's `1.1Gi` as
 * `1181116006400m`. Both forms must give the same number, or the operator would see a resize, so this rounds down as
 * `parseSize` does.
 */
export function quantityBytes(quantity: string): number {
  return Math.floor(quantityValue(quantity));
}

/**
 * Turns a quantity such as `500m`, `1.5` or `2Gi` into its number, in the unit of the thing that it measures; NaN if it
 * is none.
 */
export function quantityValue(quantity: string): number {
  const [, digits, milli] = /^(\d+(?:\.\d+)?)(m)?$/.exec(quantity) ?? [];
  if (digits === undefined) return parseSize(quantity).value ?? Number.NaN;
  // Divide instead of multiplying: in floating point, 700 * 0.001 is more than 0.7.
  return milli === undefined ? Number(digits) : Number(digits) / 1000;
}
