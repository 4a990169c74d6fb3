/**
 * Authorizes callers whose credentials name no role. They have full access until the cluster requires roles, plus a
 * grace period after an upgrade.
 */
import { RheaError, whyRefused, type Caller, type Clock, type ServerRules } from "@rhea/common";

/** Time for a new certificate to reach every pod that mounts it. */
const GRACE_MS = 600_000;

/** Each gRPC server has its own. */
export class RolelessPolicy {
  readonly #clock: Clock;
  readonly #requiresRoles: () => boolean;
  readonly #isUpgraded: boolean;
  /**
   * Until this monotonic time, callers without a role keep full access although roles are required. On an upgraded
   * server, or one whose own certificate has no role, each such call that is accepted before roles are enforced
   * restarts the period.
   */
  #graceUntilMs: number;

  constructor(clock: Clock, { requiresRoles = () => false, isUpgraded = false }: ServerRules) {
    this.#clock = clock;
    this.#requiresRoles = requiresRoles;
    this.#isUpgraded = isUpgraded;
    this.#graceUntilMs = isUpgraded ? clock.monotonicMs() + GRACE_MS : -Infinity;
  }

  /**
   * Returns the identity to serve the call under, an error to refuse it, or undefined for full access.
   *
   * @param own the server's identity
   * @param anonymous the identity given to unauthenticated peers, if any
   */
  authorize(
    method: Parameters<typeof whyRefused>[0],
    own: Caller | undefined,
    anonymous?: Caller,
  ): Caller | RheaError | undefined {
    // The error is created late, because open calls are rechecked twice a second and stack traces are expensive.
    const why = anonymous === undefined ? lacksRole(method.path, own) : whyRefused(method, anonymous, own);
    if (why === undefined) return anonymous;
    const nowMs = this.#clock.monotonicMs();
    if (own !== undefined && this.#requiresRoles())
      return nowMs < this.#graceUntilMs ? undefined : new RheaError("PERMISSION_DENIED", why);
    // A new process may not know yet that roles are required. Calls accepted meanwhile must not start a grace period.
    if (own === undefined || this.#isUpgraded) this.#graceUntilMs = nowMs + GRACE_MS;
    return undefined;
  }
}

function lacksRole(path: string, own: Caller | undefined): string {
  const uri = `rhea://${own?.clusterId ?? 0}/<role>/<name>`;
  return `${path}: the caller's certificate names no role: read its Secret again, or issue one with the URI ${uri}`;
}
