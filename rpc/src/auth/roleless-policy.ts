/** What becomes of callers that prove no role, also while a cluster goes over from a version without roles to one with them. */
import { RheaError, whyRefused, type Caller, type Clock, type ServerRules } from "@rhea/common";

/** Time for a new certificate to reach every pod that mounts it. */
const GRACE_MS = 600_000;

/** One server's. */
export class Doorkeeper {
  readonly #clock: Clock;
  readonly #requiresRoles: () => boolean;
  readonly #isUpgraded: boolean;
  #graceUntilMs: number;

  constructor(clock: Clock, { requiresRoles = () => false, isUpgraded = false }: ServerRules) {
    this.#clock = clock;
    this.#requiresRoles = requiresRoles;
    this.#isUpgraded = isUpgraded;
    this.#graceUntilMs = isUpgraded ? clock.monotonicMs() + GRACE_MS : -Infinity;
  }

  /**
   * As whom such a caller is served, or why not; undefined: as one from before roles, who may do everything.
   *
   * @param own who serves
   * @param stranger who a caller is that proves nothing; default: nobody
   */
  judge(
    method: Parameters<typeof whyRefused>[0],
    own: Caller | undefined,
    stranger?: Caller,
  ): Caller | RheaError | undefined {
    // No error yet: every open call that is let in is judged twice a second, and a stack trace takes time.
    const why = stranger === undefined ? lacksRole(method.path, own) : whyRefused(method, stranger, own);
    if (why === undefined) return stranger;
    const nowMs = this.#clock.monotonicMs();
    if (own !== undefined && this.#requiresRoles())
      return nowMs < this.#graceUntilMs ? undefined : new RheaError("PERMISSION_DENIED", why);
    // A new process may not have heard yet that roles are required: to be let in then earns nothing for later.
    if (own === undefined || this.#isUpgraded) this.#graceUntilMs = nowMs + GRACE_MS;
    return undefined;
  }
}

function lacksRole(path: string, own: Caller | undefined): string {
  const uri = `rhea://${own?.clusterId ?? 0}/<role>/<name>`;
  return `${path}: the caller's certificate names no role: read its Secret again, or issue one with the URI ${uri}`;
}
