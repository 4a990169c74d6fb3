/** The weight of a native user or a keyspace. Busy tenants share a store's time in proportion to their weights. */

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

/** Why the tenant's weight is refused, if it is. */
export function weightProblem(tenant: Weighted): string | undefined {
  const weight = weightOf(tenant);
  const { min, max } = TENANT_WEIGHT;
  if (Number.isInteger(weight) && weight >= min && weight <= max) return undefined;
  return `weight is ${weight}; allowed: an integer from ${min} to ${max}`;
}
