/** The weight of a native user or a keyspace. Busy tenants share a store's time in proportion to their weights. */
import { WEIGHTS_LEVEL, needsLevel } from "./feature-level.js";

/**
 * Inclusive bounds, and the default. Replicas omit the default from a keyspace's record at apply, so changing it
 * requires a new feature level.
 */
export const TENANT_WEIGHT = { min: 1, max: 100, default: 1 } as const;

/** A user, or a keyspace's settings. */
export type Weighted = { readonly weight?: number | null | undefined } | null | undefined;

export function weightOf(tenant: Weighted): number {
  return tenant?.weight ?? TENANT_WEIGHT.default;
}

/** Why a cluster at `featureLevel` must refuse the tenant's weight; undefined if it is acceptable. */
export function weightProblem(
  tenant: Weighted,
  featureLevel: number,
): { readonly code: "INVALID_ARGUMENT" | "VERSION_UNSUPPORTED"; readonly message: string } | undefined {
  const weight = weightOf(tenant);
  const { min, max } = TENANT_WEIGHT;
  if (!Number.isInteger(weight) || weight < min || weight > max)
    return { code: "INVALID_ARGUMENT", message: `weight is ${weight}; allowed: an integer from ${min} to ${max}` };
  if (weight === TENANT_WEIGHT.default || featureLevel >= WEIGHTS_LEVEL) return undefined;
  const message = needsLevel("a weight", WEIGHTS_LEVEL, featureLevel);
  return { code: "VERSION_UNSUPPORTED", message };
}
