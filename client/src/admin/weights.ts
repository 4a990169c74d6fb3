/** Checks the fair-share weight of a user or keyspace (a tenant) before an admin call sends it. */
import { RheaError } from "@rhea/common";
import { weightProblem, type Weighted } from "@rhea/proto";

/** Throws INVALID_ARGUMENT. The servers' checks are not enough, because the codec truncates a fraction. */
export function checkWeight(label: string, tenant: Weighted): void {
  const problem = weightProblem(tenant);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `${label}: ${problem}`);
}
