/** Validates new certificate revocations. They cannot be undone, so none may lock out a holder for good. */
import { RheaError, type Caller } from "@rhea/common";
import { MAX_REVOCATIONS, RevocationList, type Revocation } from "@rhea/proto";

const ROLES = ["client", "admin", "operator"];
/** How far the caller's clock may be ahead. */
const CLOCK_SKEW_MS = 5 * 60_000;

interface Context {
  readonly caller: Caller | undefined;
  readonly known: RevocationList;
  readonly wallMs: number;
}

/** Throws INVALID_ARGUMENT or OPERATION_REFUSED. */
export function checkRevocations(list: readonly Revocation[], { caller, known, wallMs }: Context): void {
  for (const { role, name, beforeMs } of list) {
    const invalid = (why: string) =>
      new RheaError("INVALID_ARGUMENT", `cluster config: revocation of ${JSON.stringify(name.slice(0, 50))}: ${why}`);
    if (!ROLES.includes(role)) throw invalid(`role must be one of ${ROLES.join(", ")}`);
    if (!/^[a-z0-9.-]{1,253}$/.test(name)) throw invalid("name must be the last part of the certificate's URI");
    if (beforeMs === 0 || beforeMs > wallMs + CLOCK_SKEW_MS)
      throw invalid(`beforeMs is ${beforeMs}; give a Unix time in ms that is not in the future`);
  }
  // The caller's own name is exempt, or a leaked certificate could fill the list to prevent its revocation.
  const count = known.with(list.filter(({ role, name }) => role !== caller?.role || name !== caller.name)).entries
    .length;
  if (count > Math.max(MAX_REVOCATIONS, known.entries.length))
    throw new RheaError("INVALID_ARGUMENT", `cluster config: at most ${MAX_REVOCATIONS} names can be revoked`);
  if (caller !== undefined && new RevocationList(list).revokes(caller))
    throw new RheaError(
      "OPERATION_REFUSED",
      `cluster config: this would revoke the caller's own certificate: issue a new one for ${caller.name}, and call with that`,
    );
}
