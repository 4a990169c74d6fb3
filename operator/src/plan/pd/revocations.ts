/**
 * Decides which certificate revocations PD still lacks, and reports those that cannot take effect yet.
 *
 * A revocation refuses the certificates of one name that were issued before its time, and cannot be undone. So one
 * with a future time is held back, since it would also refuse every replacement issued until then. The administrator's
 * waits until the operator has a newer certificate, or the operator would lock itself out of PD.
 */
import { MAX_AUTOMATIC_REVOCATIONS, RevocationList, type Revocation } from "@rhea/proto";
import { isTeamUser } from "../../api/index.js";
import type { Blocked } from "../action.js";
import type { PdView } from "../observed.js";
import type { Context } from "../health/store-health.js";

/** Time to issue the new certificate, and for the kubelets to refresh it. */
const DEFERRAL_MS = 150_000;

/**
 * `list` includes the users that PD still has and the spec does not. Send it in the same update that removes those
 * users: once PD has dropped them, no later reconcile can tell that their certificates need revoking.
 */
export function planRevocations(
  { desired, observed: { administrator, wallMs } }: Context,
  { config, isBootstrapped }: PdView,
): { readonly list: readonly Revocation[]; readonly blocked: readonly Blocked[] } {
  // Without TLS there is no certificate to revoke.
  if (administrator === undefined) return { list: [], blocked: [] };
  const known = new RevocationList(config.revocations?.list);
  const obstacleTo = ({ role, beforeMs }: Revocation): string | undefined => {
    if (beforeMs > wallMs) return "the time in the spec is in the future";
    return role === "admin" && administrator.issuedAtMs < beforeMs ? "the new one must be issued first" : undefined;
  };
  const list: Revocation[] = [];
  const blocked: Blocked[] = [];
  for (const { user, beforeMs, isDeferred } of desired.revocations) {
    if (isDeferred && wallMs < beforeMs + DEFERRAL_MS) continue;
    const wanted = { role: user === undefined ? "admin" : "client", name: user ?? administrator.name, beforeMs };
    if (beforeMs <= known.beforeMs(wanted)) continue;
    const obstacle = obstacleTo(wanted);
    const object = user === undefined ? "administrator" : `user ${user}`;
    // The obstacles pass by themselves, and must not make the cluster Stalled.
    if (obstacle === undefined) list.push(wanted);
    else if (isBootstrapped)
      blocked.push({ object, reason: `its certificates are not revoked yet: ${obstacle}`, isWaiting: true });
  }
  if (known.entries.length >= MAX_AUTOMATIC_REVOCATIONS) return { list, blocked };
  // Otherwise a later user of the same name would make the removed one's certificates valid again.
  // A RheaUser's name is never used again, so it needs no entry.
  const kept = new Set(desired.users.map(({ name }) => name));
  for (const { name } of config.users?.list ?? [])
    if (!kept.has(name) && !isTeamUser({ name }))
      list.push({ role: "client", name, beforeMs: Math.ceil(wallMs / 1_000) * 1_000 });
  return { list, blocked };
}
