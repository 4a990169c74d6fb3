/** Checks the fair-share weights of users and keyspaces (tenants) before an admin call sends them. */
import { RheaError } from "@rhea/common";
import { PdMethods, TENANT_WEIGHT, weightOf, weightProblem, type Weighted } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient } from "./pd-client.js";

/**
 * Rejects with INVALID_ARGUMENT or VERSION_UNSUPPORTED. The servers' checks are not enough: the codec truncates a
 * fraction, and an older server ignores the field.
 */
export async function checkWeights(
  pd: PdClient,
  tenants: readonly (readonly [label: string, tenant: Weighted])[],
  options: CallOptions & { timeoutMs: number },
): Promise<void> {
  if (tenants.every(([, tenant]) => weightOf(tenant) === TENANT_WEIGHT.default)) return;
  const { featureLevel } = await pd.call(PdMethods.ClusterInfo, { header: pd.header }, options);
  for (const [label, tenant] of tenants) {
    const problem = weightProblem(tenant, featureLevel);
    if (problem !== undefined) throw new RheaError(problem.code, `${label}: ${problem.message}`);
  }
}
