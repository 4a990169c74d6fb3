/**
 * Takes from a standby's native users what the primary has taken from its own. Each cluster keeps its own list, so a
 * promotion never grants anything.
 */
import { withAllKeys } from "@rhea/client";
import { RheaError, type Clock, type Logger } from "@rhea/common";
import { ClusterConfig, RevocationList, commonGrants, toBytes, type ClusterConfigInit } from "@rhea/proto";
import type { WithdrawnAccess } from "../repository/sites.js";
import type { LocalSite } from "./local-site.js";

const decoded = (config: ClusterConfigInit | null): ClusterConfig =>
  ClusterConfig.decode(toBytes(ClusterConfig, config ?? {}));

/**
 * Undefined if the standby gives no more than the primary. A user that the primary lacks counts as removed only if it
 * has revoked that name, as every removal does. Otherwise the user is the standby's own.
 */
export function withdrawnAccess(
  primaryConfig: ClusterConfigInit,
  standbyConfig: ClusterConfigInit | null,
): WithdrawnAccess | undefined {
  const [primary, standby] = [decoded(primaryConfig), decoded(standbyConfig)];
  const granted = new Map(primary.users?.list.map(({ name, grants }) => [name, grants]));
  const revoked = new RevocationList(primary.revocations?.list);
  const own = standby.users?.list ?? [];
  const users = own.flatMap(({ name, grants }): WithdrawnAccess["users"] => {
    const allowed = granted.get(name);
    if (allowed === undefined) return revoked.beforeMs({ role: "client", name }) > 0 ? [{ name }] : [];
    return commonGrants(grants, allowed) === grants ? [] : [{ name, grants: allowed }];
  });
  const [names, known] = [new Set(own.map(({ name }) => name)), new RevocationList(standby.revocations?.list)];
  const revocations = revoked.entries.filter(
    (each) => each.beforeMs > known.beforeMs(each) && (each.role !== "client" || names.has(each.name)),
  );
  return users.length + revocations.length === 0 ? undefined : { users, revocations };
}

/** Call it before the cluster opens. It can be repeated. */
export async function withdrawAccess(
  { client: { admin }, call }: LocalSite,
  withdrawn: WithdrawnAccess | undefined,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<void> {
  if (withdrawn === undefined) return;
  for (const revocation of withdrawn.revocations) {
    // The primary's clock may be ahead, and PD takes no time in the future.
    const list = [{ ...revocation, beforeMs: Math.min(revocation.beforeMs, Math.ceil(clock.wallMs())) }];
    await admin.setClusterConfig({ revocations: { list } }, call).catch((thrown: unknown) => {
      // PD refuses to revoke the agent's own certificate, or a name too many. Neither may block a failover.
      const { code, message } = RheaError.from(thrown);
      if (code !== "OPERATION_REFUSED" && code !== "INVALID_ARGUMENT") throw thrown;
      const fields = { role: revocation.role, holder: revocation.name, error: message };
      logger.log("warn", "a certificate that the primary had revoked still works here: revoke it yourself", fields);
    });
  }
  if (withdrawn.users.length === 0) return;
  const bounds = new Map(withdrawn.users.map(({ name, grants }) => [name, grants]));
  const list = ((await admin.clusterInfo(call)).config?.users?.list ?? []).flatMap((user) => {
    if (!bounds.has(user.name)) return [user];
    const allowed = bounds.get(user.name);
    return allowed === undefined ? [] : [{ ...user, grants: commonGrants(user.grants, allowed) }];
  });
  await admin.setClusterConfig(withAllKeys({ users: { list } }), call);
}
